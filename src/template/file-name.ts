export const isJinjaFile = (path: string): boolean => path.endsWith(".j2");

export const isTemplateFile = (path: string): boolean => path.endsWith(".njk") || isJinjaFile(path);

export const withoutTemplateSuffix = (path: string): string => path.replace(/\.(njk|j2)$/, "");

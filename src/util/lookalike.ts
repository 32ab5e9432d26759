export function describeLookalike(character: string): string {
  const code = character.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
  return `U+${code} is a Unicode lookalike of the expected character; retype it`;
}

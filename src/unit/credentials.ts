/** Removes `user:password@` from URLs. In an HTTP URL the user name alone may be a token. */
export const withoutUrlCredentials = (text: string): string =>
  text.replace(/(?<=https?:\/\/)[^\s/]*@|(?<=:\/\/)[^\s/:]*:[^\s/]*@/gi, "");

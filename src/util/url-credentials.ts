/** In an HTTP URL the user name alone may be a token. A password with a slash makes the URL invalid, but errors quote those too. */
const credentials =
  /(?<=https?:\/\/)[^\s/]*@|(?<=:\/\/)[^\s/:]*:[^\s/]*@|(?<=:\/\/)[^\s/:@[]*:(?!\d*\/)[^\s"'@]*@/gi;

/** Removes `user:password@` from URLs. */
export const withoutUrlCredentials = (text: string): string => text.replace(credentials, "");

/** Like withoutUrlCredentials, but shows that the URL has some. */
export const maskUrlCredentials = (text: string): string => text.replace(credentials, "***@");

// @peculiar/x509 refuses to load without a polyfill for metadata of decorators, but does not use it. These empty functions suffice.
const absent = { getMetadata: () => undefined, getOwnMetadata: () => undefined, defineMetadata: () => {} };
if (!("getMetadata" in Reflect)) Object.assign(Reflect, absent);

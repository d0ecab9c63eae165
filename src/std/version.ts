/** Piko's version. Do not edit it: `npm version` copies it from package.json. */
export const VERSION = '1.2.3'

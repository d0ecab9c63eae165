/** Piko's version. Do not edit it: `npm version` copies it from package.json. */
export const VERSION = '2.0.0'

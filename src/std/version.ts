/** Piko's version. It duplicates package.json, which is not available in SDK bundles. */
export const VERSION = '0.6.0'

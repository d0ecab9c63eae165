/** The version of this Piko, as in package.json, which bundles of the SDK do not have. */
export const VERSION = '0.4.0'

import { fileURLToPath } from 'node:url'

/** The path of the Piko bundle, which `bin/piko` is a symlink to. */
export const PIKO = fileURLToPath(new URL('../../build/piko.cjs', import.meta.url))

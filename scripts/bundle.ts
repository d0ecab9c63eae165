import { bundleProgram } from './bundle-program.ts'

/** Builds the program without the SDK, into `build` or the folder that an argument names. */
await bundleProgram(process.argv[2] ?? 'build')

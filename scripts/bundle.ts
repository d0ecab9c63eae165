import { bundleProgram } from './bundle-program.ts'

/** Bundles the program, without the SDK, into the given directory (`build` by default). */
await bundleProgram(process.argv[2] ?? 'build')

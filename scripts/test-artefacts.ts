import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { buildExecutables } from './release/executables.ts'
import { buildImage } from './release/image.ts'
import { captureOutput, readPackageVersion, runScript } from './release/tools.ts'

/** Builds the artefacts for `make test-deploy`: Linux executables, arm64 image and npm package. */
const out = process.argv[2] ?? 'dist/artefacts'

await runScript(async () => {
  mkdirSync(out, { recursive: true })
  const options = { bundle: 'build/piko.cjs', work: join(out, 'work'), out }
  for (const platform of ['linux-x64', 'linux-arm64']) {
    await buildExecutables(readPackageVersion(), { ...options, only: platform })
  }
  buildImage({ version: readPackageVersion(), ...options, architectures: ['arm64'] })
  captureOutput('npm', ['pack', '--silent', '--ignore-scripts', '--pack-destination', out])
})

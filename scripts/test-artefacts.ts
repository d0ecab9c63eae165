import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { buildExecutables } from './release/executables.ts'
import { buildImage } from './release/image.ts'
import { captureOutput, readPackageVersion, runScript } from './release/tools.ts'

/** Builds the artefacts for `make test-deploy`: Linux executables, arm64 image and npm package. */
const outDir = process.argv[2] ?? 'dist/artefacts'

await runScript(async () => {
  mkdirSync(outDir, { recursive: true })
  const options = { bundlePath: 'build/piko.cjs', workDir: join(outDir, 'work'), outDir }
  for (const platform of ['linux-x64', 'linux-arm64']) {
    await buildExecutables(readPackageVersion(), { ...options, only: platform })
  }
  buildImage({ version: readPackageVersion(), ...options, architectures: ['arm64'] })
  captureOutput('npm', ['pack', '--silent', '--ignore-scripts', '--pack-destination', outDir])
})

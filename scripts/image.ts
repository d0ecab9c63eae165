import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync } from 'node:fs'
import { buildCommit } from './build-commit.ts'
import { buildImage, loadImage } from './release/image.ts'
import { hasTool, MissingToolError, packageVersion, run, runScript } from './release/tools.ts'

/** Builds the image and loads it into the local container engine as piko:latest and pico:latest. */
const out = 'dist/image'

await runScript(() => {
  needEngine()
  if (hasTool('mmdebstrap')) fromPackages()
  else fromRegistry()
})

function needEngine(): void {
  const remedy = 'install one (apt-get install docker.io, or Docker Desktop) and start it'
  if (!hasTool('docker')) throw new MissingToolError(`docker is not installed; ${remedy}`)
  try {
    execFileSync('docker', ['version'], { stdio: 'ignore' })
  } catch (cause) {
    throw new MissingToolError(`the container engine is not responding; ${remedy}`, { cause })
  }
}

/** Builds the image from Debian and npm packages, without a container registry. */
function fromPackages(): void {
  mkdirSync(out, { recursive: true })
  const architectures = [process.arch === 'arm64' ? 'arm64' : 'x64'] as const
  const work = `${out}/work`
  const version = packageVersion()
  const about = { version, bundle: 'build/piko.cjs', work, out, architectures }
  for (const file of buildImage(about)) loadImage(file)
  rmSync(work, { recursive: true, force: true })
}

function fromRegistry(): void {
  const tags = ['piko', 'pico'].flatMap((name) => ['--tag', `${name}:latest`])
  const args = [
    '--build-arg',
    `COMMIT=${buildCommit() ?? ''}`,
    '--build-arg',
    `VERSION=${packageVersion()}`,
  ]
  run('docker', ['build', '--file', 'deploy/docker/Dockerfile', ...args, ...tags, '.'])
}

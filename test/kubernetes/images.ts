import { mkdirSync, rmSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { buildImage } from '../../scripts/release/image.ts'
import { captureOutput, readPackageVersion, runScript } from '../../scripts/release/tools.ts'
import { releases } from '../releases/releases.ts'

/**
 * Writes the images of this clone and of the latest release to `<folder>/images`, as `make image`
 * builds them. The files of that release, with its charts, stay in `<folder>/previous`.
 */
const folder = process.argv[2]

await runScript(() => {
  const { version, commit } = releases().findLast((it) => it.version !== readPackageVersion())
  const [previous, outDir, workDir] = ['previous', 'images', 'roots'].map((name) =>
    join(folder, name),
  )
  for (const path of [previous, outDir, workDir]) mkdirSync(path)
  captureOutput('git', ['archive', '--output', `${previous}.tar`, commit])
  captureOutput('tar', ['-xf', `${previous}.tar`], previous)
  symlinkSync(resolve('node_modules'), join(previous, 'node_modules'))
  captureOutput('npm', ['run', '--silent', 'build'], previous)
  const about = {
    workDir,
    outDir,
    architectures: [process.arch === 'arm64' ? 'arm64' : 'x64'],
  } as const
  buildImage({ ...about, version, bundlePath: join(previous, 'build/piko.cjs') })
  buildImage({ ...about, version: readPackageVersion(), bundlePath: 'build/piko.cjs' })
  rmSync(workDir, { recursive: true })
})

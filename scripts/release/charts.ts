import { cpSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { writeTarGz } from './archive.ts'
import type { ReleaseSettings } from './release-settings.ts'
import { linkRunbooks, linkToSource } from './source-links.ts'
import { editFile } from './tools.ts'

/** Lists the Helm charts, with the paths of their archives in a release. */
export function listCharts(release: ReleaseSettings): { name: string; file: string }[] {
  return readdirSync('deploy/helm', { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => ({
      name,
      file: join(release.directory, `${name}-chart-${release.version}.tgz`),
    }))
}

/** Packages the Helm charts, with the release's version and image as their defaults. */
export function packageCharts(release: ReleaseSettings, workDir: string): void {
  const { version, image = 'piko', sourceUrl } = release
  // Helm turns the first source into the annotation that links a package to its GitHub repository.
  const sources = sourceUrl === undefined ? '' : `sources: [${JSON.stringify(sourceUrl)}]\n`
  for (const { name, file } of listCharts(release)) {
    const chart = join(workDir, name)
    cpSync(join('deploy/helm', name), chart, { recursive: true })
    rmSync(join(chart, 'tests'), { recursive: true, force: true })
    editFile(
      join(chart, 'Chart.yaml'),
      (text) => text.replaceAll(/^(version|appVersion): .*/gm, `$1: "${version}"`) + sources,
    )
    editFile(join(chart, 'values.yaml'), (text) =>
      text.replace(/(?<=^ {2}repository: )piko$/m, image),
    )
    editFile(join(chart, 'README.md'), (text) =>
      linkToSource(text, release, `deploy/helm/${name}`).replace(
        /(?<=`image\.repository` \| `")piko/,
        image,
      ),
    )
    editFile(join(chart, 'files/alerts.yaml'), (text) => linkRunbooks(text, release))
    writeTarGz(file, workDir, [name])
  }
}

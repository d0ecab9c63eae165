import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { licenseOf, type NodeBuild } from './node-builds.ts'
import { bundledPackages, packageFolders } from './sbom.ts'

/** The name of the third-party licence file in each artefact. */
export const LICENCES = 'THIRD_PARTY_LICENSES.txt'

const RULE = `\n${'='.repeat(80)}\n`

/** Collects the licence texts of all bundled packages. */
export function bundleLicences(inputs: readonly string[]): string {
  const folders = packageFolders(inputs)
  const parts = bundledPackages(inputs).map(({ name, version, license }, index) => {
    const texts = licenceTexts(folders[index] as string)
    return `${RULE}${name}@${version} (${license})\n\n${texts.join('\n\n')}\n`
  })
  return `Piko includes the following packages, under these licences:\n${parts.join('')}`
}

/** Reads a package's licence files, falling back to the licence section of its README. */
function licenceTexts(folder: string): string[] {
  const textsOf = (name: RegExp) =>
    readdirSync(folder)
      .filter((file) => name.test(file))
      .map((file) => readFileSync(join(folder, file), 'utf8').trim())
  const files = textsOf(/^(licen[cs]e|copying|notice)/i)
  if (files.length > 0) return files
  const section = /^#+ licen[cs]e\s+([^]*copyright[^]*)/im.exec(textsOf(/^readme/i).join('\n'))?.[1]
  if (section === undefined) throw new Error(`${folder} has no licence file`)
  return [section]
}

/** Appends the licence of the Node build that an artefact ships. */
export function allLicences(bundled: string, build: NodeBuild): string {
  return `${bundled}${RULE}Node.js ${build.version}\n\n${licenseOf(build).trim()}\n`
}

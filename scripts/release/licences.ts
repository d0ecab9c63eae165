import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readNodeLicence, type NodeBuild } from './node-builds.ts'
import { listBundledPackages, findPackageDirectories } from './sbom.ts'

/** The name of the third-party licence file in each artefact. */
export const LICENCES_FILE = 'THIRD_PARTY_LICENSES.txt'

const SEPARATOR = `\n${'='.repeat(80)}\n`

/** The data in `tldts`, which that package's licence file does not mention. */
const SUFFIX_LIST_NOTICE =
  'This package contains the Public Suffix List (https://publicsuffix.org/list/), which is\n' +
  'under the Mozilla Public License 2.0 (https://mozilla.org/MPL/2.0/).'

/** Collects the licence texts of all bundled packages. */
export function collectBundleLicences(inputs: readonly string[]): string {
  const directories = findPackageDirectories(inputs)
  const parts = listBundledPackages(inputs).map(({ name, version, license }, index) => {
    const texts = readLicenceTexts(directories[index] as string)
    if (name === 'tldts') texts.push(SUFFIX_LIST_NOTICE)
    return `${SEPARATOR}${name}@${version} (${license})\n\n${texts.join('\n\n')}\n`
  })
  return `Piko includes the following packages, under these licences:\n${parts.join('')}`
}

/** Reads a package's licence files, falling back to the licence section of its README. */
function readLicenceTexts(directory: string): string[] {
  const readMatchingFiles = (name: RegExp) =>
    readdirSync(directory)
      .filter((file) => name.test(file))
      .map((file) => readFileSync(join(directory, file), 'utf8').trim())
  const files = readMatchingFiles(/^(licen[cs]e|copying|notice)/i)
  if (files.length > 0) return files
  const section = /^#+ licen[cs]e\s+([^]*copyright[^]*)/im.exec(
    readMatchingFiles(/^readme/i).join('\n'),
  )?.[1]
  if (section === undefined) throw new Error(`${directory} has no licence file`)
  return [section]
}

/** Appends the licence of the Node build that an artefact ships. */
export function appendNodeLicence(bundledLicences: string, build: NodeBuild): string {
  return (
    `${bundledLicences}${SEPARATOR}Node.js ${build.version}\n\n` +
    `${readNodeLicence(build).trim()}\n`
  )
}

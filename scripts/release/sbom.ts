import { readFileSync } from 'node:fs'
import { sha256 } from './archive.ts'

/** A third-party component of an artefact. */
export interface Component {
  readonly name: string
  readonly version: string
  readonly license: string
  /** The package URL (purl), such as pkg:npm/ws@8.23.0. */
  readonly purl: string
}

export interface Contents {
  readonly version: string
  readonly created: string
  readonly components: readonly Component[]
}

/** Lists the bundled npm packages, given the input files that esbuild reports. */
export function bundledPackages(inputs: readonly string[]): Component[] {
  return packageFolders(inputs).map((folder) => {
    const about = JSON.parse(readFileSync(`${folder}/package.json`, 'utf8')) as {
      name: string
      version: string
      license?: string
    }
    const { name, version, license = 'NOASSERTION' } = about
    return { name, version, license, purl: `pkg:npm/${name.replace('@', '%40')}@${version}` }
  })
}

/** Returns the sorted directories of the packages that contain these files. */
export function packageFolders(inputs: readonly string[]): string[] {
  const folders = new Set(
    inputs.flatMap((path) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []),
  )
  return [...folders].sort()
}

/** Returns the component for the Node runtime, which executables and images include. */
export function nodeComponent(version: string): Component {
  return { name: 'node', version, license: 'MIT', purl: `pkg:generic/node@${version}` }
}

/** Renders a CycloneDX SBOM: https://cyclonedx.org/docs/1.5/json/ */
export function cycloneDx({ version, created, components }: Contents): string {
  const own = { type: 'application', name: 'piko', version, 'bom-ref': `pkg:npm/piko@${version}` }
  const document = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    serialNumber: `urn:uuid:${uuidOf(JSON.stringify([version, created, components]))}`,
    version: 1,
    metadata: { timestamp: created, component: { ...own, licenses: [{ license: { id: 'MIT' } }] } },
    components: components.map((component) => ({
      type: 'library',
      'bom-ref': component.purl,
      name: component.name,
      version: component.version,
      licenses: [{ expression: component.license }],
      purl: component.purl,
    })),
    dependencies: [{ ref: own['bom-ref'], dependsOn: components.map(({ purl }) => purl) }],
  }
  return `${JSON.stringify(document, null, 2)}\n`
}

/** Renders an SPDX SBOM: https://spdx.github.io/spdx-spec/v2.3/ */
export function spdx({ version, created, components }: Contents): string {
  const all = [
    { name: 'piko', version, license: 'MIT', purl: `pkg:npm/piko@${version}` },
    ...components,
  ]
  const id = ({ name, version: of }: Component): string =>
    `SPDXRef-${`${name}-${of}`.replaceAll(/[^A-Za-z0-9.-]/g, '-')}`
  const document = {
    spdxVersion: 'SPDX-2.3',
    dataLicense: 'CC0-1.0',
    SPDXID: 'SPDXRef-DOCUMENT',
    name: `piko-${version}`,
    documentNamespace: `https://spdx.org/spdxdocs/piko-${version}-${uuidOf(JSON.stringify(all))}`,
    creationInfo: { created, creators: ['Tool: piko-make-release'] },
    packages: all.map((component) => ({
      SPDXID: id(component),
      name: component.name,
      versionInfo: component.version,
      downloadLocation: 'NOASSERTION',
      filesAnalyzed: false,
      licenseConcluded: component.license,
      licenseDeclared: component.license,
      copyrightText: 'NOASSERTION',
      externalRefs: [
        {
          referenceCategory: 'PACKAGE-MANAGER',
          referenceType: 'purl',
          referenceLocator: component.purl,
        },
      ],
    })),
    relationships: [
      {
        spdxElementId: 'SPDXRef-DOCUMENT',
        relationshipType: 'DESCRIBES',
        relatedSpdxElement: id(all[0] as Component),
      },
      ...components.map((component) => ({
        spdxElementId: id(all[0] as Component),
        relationshipType: 'CONTAINS',
        relatedSpdxElement: id(component),
      })),
    ],
  }
  return `${JSON.stringify(document, null, 2)}\n`
}

/** Derives a UUID from the contents, so that rebuilding a release gives the same one. */
function uuidOf(text: string): string {
  const hash = sha256(text)
  const parts = [hash.slice(0, 8), hash.slice(8, 12), `5${hash.slice(13, 16)}`]
  return [...parts, `8${hash.slice(17, 20)}`, hash.slice(20, 32)].join('-')
}

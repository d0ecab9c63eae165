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

export interface SbomContents {
  readonly version: string
  readonly created: string
  readonly components: readonly Component[]
}

/** Lists the bundled npm packages, given the input files that esbuild reports. */
export function listBundledPackages(inputs: readonly string[]): Component[] {
  return findPackageDirectories(inputs).map((directory) => {
    const manifest = JSON.parse(readFileSync(`${directory}/package.json`, 'utf8')) as {
      name: string
      version: string
      license?: string
    }
    const { name, version, license = 'NOASSERTION' } = manifest
    return { name, version, license, purl: `pkg:npm/${name.replace('@', '%40')}@${version}` }
  })
}

/** Returns the sorted directories of the packages that contain these files. */
export function findPackageDirectories(inputs: readonly string[]): string[] {
  const directories = new Set(
    inputs.flatMap((path) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []),
  )
  return [...directories].sort()
}

/** Returns the component for the Node runtime, which executables and images include. */
export function createNodeComponent(version: string): Component {
  return { name: 'node', version, license: 'MIT', purl: `pkg:generic/node@${version}` }
}

/** Renders a CycloneDX SBOM: https://cyclonedx.org/docs/1.5/json/ */
export function renderCycloneDx({ version, created, components }: SbomContents): string {
  const rootComponent = {
    type: 'application',
    name: 'piko',
    version,
    'bom-ref': `pkg:npm/piko@${version}`,
  }
  const document = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    serialNumber: `urn:uuid:${deriveUuid(JSON.stringify([version, created, components]))}`,
    version: 1,
    metadata: {
      timestamp: created,
      component: { ...rootComponent, licenses: [{ license: { id: 'MIT' } }] },
    },
    components: components.map((component) => ({
      type: 'library',
      'bom-ref': component.purl,
      name: component.name,
      version: component.version,
      licenses: [{ expression: component.license }],
      purl: component.purl,
    })),
    dependencies: [
      { ref: rootComponent['bom-ref'], dependsOn: components.map(({ purl }) => purl) },
    ],
  }
  return `${JSON.stringify(document, null, 2)}\n`
}

/** Renders an SPDX SBOM: https://spdx.github.io/spdx-spec/v2.3/ */
export function renderSpdx({ version, created, components }: SbomContents): string {
  const allComponents = [
    { name: 'piko', version, license: 'MIT', purl: `pkg:npm/piko@${version}` },
    ...components,
  ]
  const getSpdxId = ({ name, version: componentVersion }: Component): string =>
    `SPDXRef-${`${name}-${componentVersion}`.replaceAll(/[^A-Za-z0-9.-]/g, '-')}`
  const document = {
    spdxVersion: 'SPDX-2.3',
    dataLicense: 'CC0-1.0',
    SPDXID: 'SPDXRef-DOCUMENT',
    name: `piko-${version}`,
    documentNamespace:
      `https://spdx.org/spdxdocs/piko-${version}-` + deriveUuid(JSON.stringify(allComponents)),
    creationInfo: { created, creators: ['Tool: piko-make-release'] },
    packages: allComponents.map((component) => ({
      SPDXID: getSpdxId(component),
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
        relatedSpdxElement: getSpdxId(allComponents[0] as Component),
      },
      ...components.map((component) => ({
        spdxElementId: getSpdxId(allComponents[0] as Component),
        relationshipType: 'CONTAINS',
        relatedSpdxElement: getSpdxId(component),
      })),
    ],
  }
  return `${JSON.stringify(document, null, 2)}\n`
}

/** Derives a deterministic UUID from `text`, so that rebuilding a release gives the same UUID. */
function deriveUuid(text: string): string {
  const hash = sha256(text)
  const parts = [hash.slice(0, 8), hash.slice(8, 12), `5${hash.slice(13, 16)}`]
  return [...parts, `8${hash.slice(17, 20)}`, hash.slice(20, 32)].join('-')
}

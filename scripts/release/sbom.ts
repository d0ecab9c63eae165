import { readFileSync } from 'node:fs'
import { sha256 } from './archive.ts'
import { DEBIAN, type DebianPackage } from './debian-packages.ts'

/** A third-party component of an artefact. */
export interface Component {
  readonly name: string
  readonly version: string
  readonly license: string
  /** The package URL (purl), such as pkg:npm/ws@8.23.0. */
  readonly purl: string
  /** The source package of a Debian package. */
  readonly source?: DebianPackage['source']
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

/**
 * Returns the component for a Debian package in the image. Syft and Grype read the source package
 * from the purl's `upstream` qualifier.
 */
export function createDebianComponent(debianPackage: DebianPackage): Component {
  const { name, version, architecture, source } = debianPackage
  const id = [name, version].map(encodeURIComponent).join('@')
  const upstream = encodeURIComponent(`${source.name}@${source.version}`)
  const qualifiers = `arch=${architecture}&distro=debian-${DEBIAN.version}&upstream=${upstream}`
  return {
    name,
    version,
    source,
    license: 'NOASSERTION',
    purl: `pkg:deb/debian/${id}?${qualifiers}`,
  }
}

/** Returns the CycloneDX properties from which Trivy reads a Debian source package. */
function buildSourceProperties({ name, version }: DebianPackage['source']): object[] {
  const [, epoch, upstream, revision] = /^(?:(\d+):)?(.+?)(?:-([^-]+))?$/.exec(version) ?? []
  return Object.entries({ Name: name, Epoch: epoch, Version: upstream, Release: revision })
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => ({ name: `aquasecurity:trivy:Src${key}`, value }))
}

/** Renders a CycloneDX SBOM: https://cyclonedx.org/docs/1.5/json/ */
export function renderCycloneDx({ version, created, components }: SbomContents): string {
  const rootComponent = {
    type: 'application',
    name: 'piko',
    version,
    'bom-ref': `pkg:generic/piko@${version}`,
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
    components: [
      // Scanners choose the advisories for Debian packages by this component.
      { type: 'operating-system', 'bom-ref': 'debian', name: 'debian', version: DEBIAN.version },
      ...components.map((component) => ({
        type: 'library',
        'bom-ref': component.purl,
        name: component.name,
        version: component.version,
        ...(component.license !== 'NOASSERTION' && {
          licenses: [{ expression: component.license }],
        }),
        purl: component.purl,
        ...(component.source && { properties: buildSourceProperties(component.source) }),
      })),
    ],
    dependencies: [
      { ref: rootComponent['bom-ref'], dependsOn: components.map(({ purl }) => purl) },
    ],
  }
  return `${JSON.stringify(document, null, 2)}\n`
}

/** The image's distribution. Trivy recognizes it by the prefix of its ID. */
const SPDX_DEBIAN = {
  SPDXID: 'SPDXRef-OperatingSystem-debian',
  name: 'debian',
  versionInfo: DEBIAN.version,
  primaryPackagePurpose: 'OPERATING-SYSTEM',
  downloadLocation: 'NOASSERTION',
  filesAnalyzed: false,
}

/** Renders an SPDX SBOM: https://spdx.github.io/spdx-spec/v2.3/ */
export function renderSpdx({ version, created, components }: SbomContents): string {
  const allComponents: Component[] = [
    { name: 'piko', version, license: 'MIT', purl: `pkg:generic/piko@${version}` },
    ...components,
  ]
  const document = {
    spdxVersion: 'SPDX-2.3',
    dataLicense: 'CC0-1.0',
    SPDXID: 'SPDXRef-DOCUMENT',
    name: `piko-${version}`,
    documentNamespace:
      `https://spdx.org/spdxdocs/piko-${version}-` + deriveUuid(JSON.stringify(allComponents)),
    creationInfo: { created, creators: ['Tool: piko-make-release'] },
    packages: [SPDX_DEBIAN, ...allComponents.map(buildSpdxPackage)],
    relationships: [
      {
        spdxElementId: 'SPDXRef-DOCUMENT',
        relationshipType: 'DESCRIBES',
        relatedSpdxElement: getSpdxId(allComponents[0] as Component),
      },
      ...[SPDX_DEBIAN.SPDXID, ...components.map(getSpdxId)].map((id) => ({
        spdxElementId: getSpdxId(allComponents[0] as Component),
        relationshipType: 'CONTAINS',
        relatedSpdxElement: id,
      })),
    ],
  }
  return `${JSON.stringify(document, null, 2)}\n`
}

function buildSpdxPackage(component: Component): object {
  const { name, version, license, purl, source } = component
  return {
    SPDXID: getSpdxId(component),
    name,
    versionInfo: version,
    ...(source && { sourceInfo: `built package from: ${source.name} ${source.version}` }),
    downloadLocation: 'NOASSERTION',
    filesAnalyzed: false,
    licenseConcluded: license,
    licenseDeclared: license,
    copyrightText: 'NOASSERTION',
    externalRefs: [
      { referenceCategory: 'PACKAGE-MANAGER', referenceType: 'purl', referenceLocator: purl },
    ],
  }
}

/** Returns a unique ID. A name and version are not enough, as they repeat for each architecture. */
function getSpdxId({ name, purl }: Component): string {
  return `SPDXRef-${name.replaceAll(/[^A-Za-z0-9.-]/g, '-')}-${sha256(purl).slice(0, 12)}`
}

/** Derives a deterministic UUID from `text`, so that rebuilding a release gives the same UUID. */
function deriveUuid(text: string): string {
  const hash = sha256(text)
  const parts = [hash.slice(0, 8), hash.slice(8, 12), `5${hash.slice(13, 16)}`]
  return [...parts, `8${hash.slice(17, 20)}`, hash.slice(20, 32)].join('-')
}

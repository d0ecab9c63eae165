import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { listDebianPackages } from '../../scripts/release/debian-packages.ts'
import { readPackageVersion } from '../../scripts/release/tools.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

const { PIKO_ARTEFACTS: artefacts } = process.env
skipTestsIf(artefacts === undefined ? 'there is no release (make test-deploy)' : undefined)

const readJson = (...path) => JSON.parse(readFileSync(join(...path), 'utf8'))

function unpackImage(architecture) {
  const root = mkdtempSync(join(tmpdir(), 'piko-image-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  const archive = join(artefacts, `piko_${readPackageVersion()}_linux_${architecture}_image.tar`)
  execFileSync('tar', ['-xf', archive], { cwd: root })
  execFileSync('tar', ['-xf', readJson(root, 'manifest.json')[0].Layers[0]], { cwd: root })
  return root
}

test.each(['amd64', 'arm64'])('the %s image and the SBOMs list its Debian packages', (arch) => {
  const root = unpackImage(arch)
  const packages = listDebianPackages(root)
  // Every Debian package has an entry in /usr/share/doc.
  expect(packages.map(({ name }) => name)).toEqual(readdirSync(join(root, 'usr/share/doc')))
  const { components } = readJson(artefacts, 'sbom.cdx.json')
  const purls = components.flatMap(({ purl }) => purl ?? [])
  for (const { name, version, architecture } of packages) {
    const purl = `pkg:deb/debian/${name}@${version}?arch=${architecture}&distro=debian-`
    expect(purls.filter((each) => decodeURIComponent(each).startsWith(purl))).toHaveLength(1)
  }
  expect(components.find(({ name }) => name === 'libc6')).toMatchObject({
    purl: expect.stringContaining('upstream=glibc'),
    properties: expect.arrayContaining([{ name: 'aquasecurity:trivy:SrcName', value: 'glibc' }]),
  })
  const { version } = components.find(({ type }) => type === 'operating-system')
  expect(readFileSync(join(root, 'etc/os-release'), 'utf8')).toContain(`VERSION_ID="${version}"`)

  const spdx = readJson(artefacts, 'sbom.spdx.json').packages
  const spdxPurls = spdx.map(({ externalRefs }) => externalRefs?.[0].referenceLocator)
  expect(spdxPurls).toEqual(expect.arrayContaining(purls))
  expect(new Set(spdx.map(({ SPDXID }) => SPDXID)).size).toBe(spdx.length)
})

test.each(['hostname', 'resolv.conf'])("the image omits the build machine's /etc/%s", (name) => {
  expect(readdirSync(join(unpackImage('amd64'), 'etc'))).not.toContain(name)
})

import { expect, test } from 'vitest'
import { describeUnsignedFiles } from './served-build.ts'

const [BUNDLE, EXECUTABLE, ARCHIVE] = ['.cjs', '_linux_x64', '_linux_x64.tar.gz'].map((suffix) => ({
  name: `piko_2.0.0${suffix}`,
  sha256: suffix,
}))

test.each([
  ['the archive stands in for the running executable', [[BUNDLE, EXECUTABLE, ARCHIVE]], undefined],
  ['downloads.dir is stale', [[BUNDLE, EXECUTABLE]], EXECUTABLE],
  ['only one node has the archive', [[EXECUTABLE, ARCHIVE], [EXECUTABLE]], EXECUTABLE],
  ['the bundle differs', [[{ ...BUNDLE, sha256: 'another' }, ARCHIVE]], BUNDLE],
])('describeUnsignedFiles: %s', (_, filesByNode, unsigned) => {
  const manifest = { version: '2.0.0', files: [BUNDLE, ARCHIVE] }
  const builds = filesByNode.map((files) => ({ version: '2.0.0', files }))
  const named = describeUnsignedFiles(manifest, builds)?.match(/piko_\S*\w/g)
  expect(named).toEqual(unsigned && [unsigned.name])
})

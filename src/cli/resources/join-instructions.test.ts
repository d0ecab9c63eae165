import { expect, onTestFinished, test, vi } from 'vitest'
import { parse } from 'yaml'
import { VERSION } from '#std/version.ts'
import { formatKubernetesSteps } from './join-instructions.ts'

const IMAGE = 'registry.test/team/piko'
const PUBLISHED_CHART = `oci://${IMAGE}/charts/piko-agent --version ${VERSION}`

test.each([
  [undefined, '', { repository: 'piko' }, 'deploy/helm/piko-agent'],
  [IMAGE, '', { repository: IMAGE }, PUBLISHED_CHART],
  [IMAGE, 'own/piko:1', { repository: 'own/piko', tag: '1' }, PUBLISHED_CHART],
])('a build with the image %s and --image "%s" installs %j', (built, image, expected, chart) => {
  vi.stubGlobal('PIKO_BUILD', JSON.stringify({ version: VERSION, image: built }))
  onTestFinished(() => vi.unstubAllGlobals())
  const steps = formatKubernetesSteps({
    key: { names: 'acme-*', uses: 2, listen: ['{name}'], shared: [] },
    commands: { agentUrl: 'https://piko.test' },
    allow: [],
    image,
    takenNames: new Set(['acme-0']),
  })
  expect(parse(/<<'EOF'\n(.*)^EOF$/ms.exec(steps)[1]).image).toEqual(expected)
  for (const verb of ['install', 'upgrade'])
    expect(steps).toContain(`helm ${verb} acme ${chart} --namespace`)
  for (const hint of ['make push', 'Piko repository'])
    expect(steps.includes(hint)).toBe(built === undefined)
})

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { SERVER_SERVICE_NAMES } from '#installer/install/service-names.ts'
import { generateUnitFile } from '#installer/install/unit-file.ts'

/** The files for service managers: none of them ends Piko, or gives up on it. */

const UNIT = [/^\[Unit\]\n(?:.+\n)*StartLimitIntervalSec=0$/m, /^Restart=always$/m]

test.each([
  ['systemd/piko-server.service', UNIT],
  ['systemd/piko-agent@.service', UNIT],
  [
    'launchd/piko.agent.plist',
    [/<key>KeepAlive<\/key>\s*<true\/>/, /<key>PATH<.*\s*<string>.*\/usr\/local\/bin/],
  ],
  [
    'windows/piko-agent.xml',
    [
      /<ExecutionTimeLimit>PT0S</,
      /<DisallowStartIfOnBatteries>false</,
      /<StopIfGoingOnBatteries>false</,
      /<Repetition>\s*<Interval>PT1M<\/Interval>\s*<\/Repetition>/,
    ],
  ],
])('deploy/%s makes the service manager keep Piko running', (path, settings) => {
  const text = readFileSync(`deploy/${path}`, 'utf8')
  for (const setting of settings) expect(text).toMatch(setting)
})

test.each([
  {
    file: 'piko-server.service',
    ...SERVER_SERVICE_NAMES,
    commandLine: 'server --config.path /etc/piko/server.yaml --state-dir /var/lib/piko',
    accessDirectives: ['StateDirectory=piko'],
  },
  {
    file: 'piko-agent@.service',
    program: 'agent' as const,
    description: 'Piko agent %i',
    user: 'piko-agent',
    commandLine: 'agent start --config.path /etc/piko/agent-%i.yaml --connect.retry-refused',
    accessDirectives: ['StateDirectory=piko-agent-%i'],
  },
])(
  '$file matches the unit that piko install generates (regenerate with vitest --update)',
  async (unit) => {
    const text = generateUnitFile({ ...unit, gracePeriodMs: 60_000 })
    await expect(text).toMatchFileSnapshot(`../../deploy/systemd/${unit.file}`)
  },
)

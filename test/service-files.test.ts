import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'

/** The files for service managers: none of them ends Piko, or gives up on it. */

const UNIT = [/^\[Unit\]\n(?:.+\n)*StartLimitIntervalSec=0$/m, /^Restart=always$/m]

test.each([
  ['systemd/piko-server.service', UNIT],
  ['systemd/piko-agent@.service', UNIT],
  ['launchd/piko.agent.plist', [/<key>KeepAlive<\/key>\s*<true\/>/]],
  [
    'windows/piko-agent.xml',
    [
      /<ExecutionTimeLimit>PT0S</,
      /<DisallowStartIfOnBatteries>false</,
      /<StopIfGoingOnBatteries>false</,
      /<Repetition>\s*<Interval>PT1M<\/Interval>\s*<\/Repetition>/,
    ],
  ],
])('deploy/%s keeps the program running', (path, settings) => {
  const text = readFileSync(`deploy/${path}`, 'utf8')
  for (const setting of settings) expect(text).toMatch(setting)
})

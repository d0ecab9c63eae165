import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { run } from '#cli/run.ts'
import { openBackup, sealBackup } from '../support/admin/backup-file.ts'
import { startNodeProcess } from '../support/piko/cluster.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'

const PASSPHRASE = 'correct horse battery staple'

test('a backup of 100,000 records survives an import and export round trip', async () => {
  const records = Array.from({ length: 100_000 }, (_, index) => {
    const key = `jti:${1e6 + index}`
    return { kind: 'revocation', key, counter: 1, nodeId: 'n0', value: { sinceMs: 1 } }
  })
  const folder = makeStateDir()
  const [before, after] = [join(folder, 'before'), join(folder, 'after')]
  writeFileSync(before, await sealBackup(records, PASSPHRASE))
  const { admin } = await startNodeProcess('n1', ['--state-dir', makeStateDir()])
  const piko = async (...words: readonly string[]) => {
    let stderr = ''
    const code = await run(['backup', ...words, `--server.url=http://127.0.0.1:${admin.port}`], {
      env: { PIKO_BACKUP_PASSPHRASE: PASSPHRASE },
      print: () => {},
      warn: (text) => void (stderr += text),
    })
    expect({ code, stderr }).toMatchObject({ code: 0 })
  }
  await piko('restore', before)
  await piko('create', after)
  expect(await openBackup(readFileSync(after), PASSPHRASE)).toEqual(records)
})

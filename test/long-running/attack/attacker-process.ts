import { once } from 'node:events'
import { Attacker } from './attacker.ts'
import type { AttackerConfig } from './attacker.ts'
import { ROWS } from './rows.ts'

/**
 * The process of an attacker. Each line is a message from the cell, and its answer:
 *
 *                ◀── ready
 *     config ──▶ ◀── begun
 *     tally  ──▶ ◀── Tally         any number of times
 *     end    ──▶ ◀── its failures
 */
async function answer(message: string | object): Promise<unknown> {
  process.send?.(message)
  return (await once(process, 'message'))[0]
}

process.once('disconnect', () => process.exit())
const attacker = new Attacker((await answer('ready')) as AttackerConfig)
await ROWS.find(({ name }) => name === attacker.config.row)?.begin(attacker)
let asked = await answer('begun')
while (asked === 'tally') asked = await answer(attacker.tally)
await answer(await attacker.end())

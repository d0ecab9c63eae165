import { once } from 'node:events'
import { Party } from './party.ts'
import type { Orders } from './party.ts'
import { ROWS } from './rows.ts'

/**
 * The process of a noisy party. Each line is a message from the cell, and its answer:
 *
 *                ◀── ready
 *     Orders ──▶ ◀── begun
 *     tally  ──▶ ◀── Tally         any number of times
 *     end    ──▶ ◀── its failures
 */
async function answer(message: string | object): Promise<unknown> {
  process.send?.(message)
  return (await once(process, 'message'))[0]
}

process.once('disconnect', () => process.exit())
const party = new Party((await answer('ready')) as Orders)
await ROWS.find(({ name }) => name === party.orders.row)?.begin(party)
let asked = await answer('begun')
while (asked === 'tally') asked = await answer(party.tally)
await answer(await party.end())

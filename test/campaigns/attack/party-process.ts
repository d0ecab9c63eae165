import { once } from 'node:events'
import { Party } from './party.ts'
import type { Orders } from './party.ts'
import { ROWS } from './rows.ts'

/**
 * The process of a noisy party. Each line is a message from the cell, and its answer:
 *
 *                ◀── ready
 *     Orders ──▶ ◀── begun
 *     end    ──▶ ◀── PartyReport
 */
async function answer(message: string | object): Promise<unknown> {
  process.send?.(message)
  return (await once(process, 'message'))[0]
}

process.once('disconnect', () => process.exit())
const party = new Party((await answer('ready')) as Orders)
await ROWS.find(({ name }) => name === party.orders.row)?.begin(party)
await answer('begun')
await answer(await party.report())

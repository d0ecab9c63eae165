import { join } from 'node:path'
import { enroll, listen } from '#sdk/index.ts'
import { Ticker } from '../ticker.ts'

/**
 * A process of the campaign: one SDK listener for each name, each with a key pair of its own. They
 * start within `spreadMs`, and each prints a line when it listens or has given up.
 */
const [url, joinKey, folder = '', spreadMs, ...names] = process.argv.slice(2)
const ticker = new Ticker()
const logger = { debug() {}, info() {}, warn() {}, error() {} }

await Promise.all(
  names.map(async (name) => {
    await ticker.after(Math.random() * Number(spreadMs))
    const token = enroll({ url, name, joinKey, stateDir: join(folder, name) })
    const outcome = await listen(name, { url, token, logger }).then(() => 'listens', String)
    console.log(JSON.stringify({ msg: 'settled', outcome }))
  }),
)
ticker.stop()

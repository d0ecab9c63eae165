import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TestCa } from '../../support/tls/certificates.ts'
import type { CampaignCommand, Flags } from '../command.ts'
import { NodeWithCertificates } from './node-with-certificates.ts'

const RATIO_MAX = 1.1
const HANDSHAKES_PER_ROUND = 200

export const CERTIFICATES: CampaignCommand = {
  name: 'certificates',
  summary: 'Compares memory and handshakes of a node with many certificates and a node with one.',
  flags: {
    count: { value: 'n', help: 'certificates of the first node', default: '5000' },
    rounds: { value: 'n', help: 'rounds of 200 handshakes with each node', default: '10' },
  },
  run,
}

async function run(flags: Flags): Promise<boolean> {
  const folder = mkdtempSync(join(tmpdir(), 'piko-certificates-'))
  const ca = new TestCa('Campaign CA', folder)
  const count = flags.number('count')
  const many = new NodeWithCertificates(join(folder, 'many'), ca, count)
  const one = new NodeWithCertificates(join(folder, 'one'), ca, 1)
  /** Both at once, so that a busy machine slows them alike. Prints and returns the ratio of CPU. */
  const compare = async (what: string, handshakes: number): Promise<number> => {
    const [ofMany, ofOne] = await Promise.all([many.costUs(handshakes), one.costUs(handshakes)])
    console.log(`${what}: ${ofMany.toFixed(0)} µs of CPU against ${ofOne.toFixed(0)} µs`)
    return ofMany / ofOne
  }
  const weigh = async (what: string): Promise<void> =>
    console.log(`${what}: ${await many.memoryMiB()} MiB against ${await one.memoryMiB()} MiB`)
  try {
    await Promise.all([many.start(), one.start()])
    await weigh('memory at the start')
    const [firstUs] = await Promise.all([many.costUs(count), one.costUs(2 * HANDSHAKES_PER_ROUND)])
    console.log(`first handshake of a name: ${firstUs.toFixed(0)} µs of CPU`)
    await weigh('memory with all in use')
    const ratios: number[] = []
    for (let round = 1; round <= flags.number('rounds'); round++) {
      ratios.push(await compare(`round ${round}`, HANDSHAKES_PER_ROUND))
    }
    const median = ratios.toSorted((a, b) => a - b)[Math.floor(ratios.length / 2)] as number
    console.log(`a handshake costs ${median.toFixed(2)} times that with one certificate`)
    return median <= RATIO_MAX
  } finally {
    await Promise.all([many.stop(), one.stop()])
    rmSync(folder, { recursive: true })
  }
}

export const ZONE = '_acme-challenge.piko.test'

/** Gives ChallengeZones `piko.test` and `other.test`, with these TXT records in the first. */
export function delegated(zones, texts = ['one']) {
  zones.setDelegation({ domains: ['piko.test', 'other.test'], nameServer: 'ns.piko.test' })
  for (const text of texts) zones.addTxtRecord(text, 'piko.test', text)
  return zones
}

function numbers(...values: number[]): Buffer {
  return Buffer.from(values.flatMap((value) => [value >> 8, value & 0xff]))
}

/** An OPT record (RFC 6891 §6.1.2). */
export function edns({ size = 1_232, version = 0, flags = 0, data = Buffer.of() } = {}): Buffer {
  return Buffer.concat([Buffer.of(0), numbers(41, size, version, flags, data.length), data])
}

/** Builds a query with ID 7, independently of Piko's DNS code. The default type is TXT. */
export function dnsQuery({
  labels = ZONE.split('.'),
  type = 16,
  flags = 0,
  additional = [] as Buffer[],
} = {}): Buffer {
  const name = labels.map((label) =>
    Buffer.from(String.fromCodePoint(label.length) + label, 'latin1'),
  )
  const header = numbers(7, flags, 1, 0, 0, additional.length)
  return Buffer.concat([header, ...name, Buffer.of(0), numbers(type, 1), ...additional])
}

/** Adds the length prefix of DNS over TCP. */
export function framed(message: Buffer): Buffer {
  return Buffer.concat([numbers(message.length), message])
}

/** One block of a stream of server-sent events. */
export interface ServerSentEvent {
  /** Undefined when the block has no `id` line. */
  readonly id: string | undefined
  /** 'message' when the block has no `event` line. */
  readonly type: string
  /** '' for a block that only tells the id of the last event. */
  readonly data: string
}

/** The longest event of a node is a hundred times shorter. */
const EVENT_CHARACTERS_MAX = 4 * 1024 * 1024

/** Splits a text that arrives in pieces into server-sent events (WHATWG HTML §9.2.6). */
export class EventParser {
  private rest = ''

  /** The events that end in this piece. Throws a RangeError when one is too long. */
  read(piece: string): readonly ServerSentEvent[] {
    const blocks = (this.rest + piece).split(/\r?\n\r?\n/)
    this.rest = blocks.pop() ?? ''
    if (this.rest.length > EVENT_CHARACTERS_MAX) throw new RangeError('an event is too long')
    return blocks.flatMap((block) => {
      const event = parseBlock(block)
      return event.id === undefined && event.data === '' ? [] : [event]
    })
  }
}

function parseBlock(block: string): ServerSentEvent {
  const values = (name: string): string[] =>
    Array.from(block.matchAll(new RegExp(`^${name}: ?(.*)$`, 'gm')), ([, value = '']) => value)
  return {
    id: values('id').at(-1),
    type: values('event').at(-1) ?? 'message',
    data: values('data').join('\n'),
  }
}

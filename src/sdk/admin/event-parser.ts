/** One event block in a server-sent events stream. */
export interface ServerSentEvent {
  /** Undefined when the block has no `id` line. */
  readonly id: string | undefined
  /** 'message' when the block has no `event` line. */
  readonly type: string
  /** Empty for a block that only updates the last event ID. */
  readonly data: string
}

/** Maximum event length: about 100 times the largest event that a node sends. */
const EVENT_CHARACTERS_MAX = 4 * 1024 * 1024

/** An incremental parser for server-sent events (WHATWG HTML §9.2.6). */
export class EventParser {
  private buffer = ''

  /** Returns the events that this chunk completes. Throws a RangeError if an event is too long. */
  read(chunk: string): readonly ServerSentEvent[] {
    const blocks = (this.buffer + chunk).split(/\r?\n\r?\n/)
    this.buffer = blocks.pop() ?? ''
    if (this.buffer.length > EVENT_CHARACTERS_MAX)
      throw new RangeError('server-sent event exceeds the size limit')
    return blocks.flatMap((block) => {
      const event = parseBlock(block)
      return event.id === undefined && event.data === '' ? [] : [event]
    })
  }
}

function parseBlock(block: string): ServerSentEvent {
  const getFieldValues = (name: string): string[] =>
    Array.from(block.matchAll(new RegExp(`^${name}: ?(.*)$`, 'gm')), ([, value = '']) => value)
  return {
    id: getFieldValues('id').at(-1),
    type: getFieldValues('event').at(-1) ?? 'message',
    data: getFieldValues('data').join('\n'),
  }
}

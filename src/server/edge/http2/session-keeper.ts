import type { Http2Session, Http2Stream } from 'node:http2'
import type { Socket } from 'node:net'

/** Holds the native part of each session until its token is collected. */
const HANDLES = new FinalizationRegistry<unknown>(() => {})
const TOKEN = Symbol('session token')

/**
 * Makes the garbage collector free the native part of a session after those of its streams. In the
 * other order Node 20 aborts if a stream has received a part of a head or of trailers.
 */
export class SessionKeeper {
  private token: object | undefined

  constructor(session: Http2Session, socket: Socket) {
    const symbols = Object.getOwnPropertySymbols(session)
    const key = symbols.find(({ description }) => description === 'kHandle')
    if (key === undefined) return
    this.token = {}
    HANDLES.register(this.token, Reflect.get(session, key))
    // The handle refers to this object, so only streams may have the token in the end.
    socket.once('close', () => setImmediate(() => (this.token = undefined)))
  }

  keepFor(stream: Http2Stream & { [TOKEN]?: object | undefined }): void {
    stream[TOKEN] = this.token
  }
}

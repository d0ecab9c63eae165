import type { FinishedRequest } from '#agent/http-listener.ts'
import type { ScreenDetails, Terminal } from '#agent/screen/agent-screen.ts'
import type { ListenerState } from '#agent/screen/listener-state.ts'

/** The output of `-o json`: one object per line, starting with a `status`. */
export class JsonScreen {
  private readonly terminal: Terminal
  private lastStatus = ''

  constructor(terminal: Terminal) {
    this.terminal = terminal
  }

  update([state]: readonly [ListenerState], details: ScreenDetails): void {
    const status = JSON.stringify({
      type: 'status',
      endpoint_id: state.endpointId,
      url: state.url,
      command: state.command,
      service: state.service,
      access: state.access,
      access_description: state.accessDescription,
      password: details.password,
      inspector_url: details.inspectorUrl,
      problems: state.problems,
    })
    if (status !== this.lastStatus) this.terminal.print(`${status}\n`)
    this.lastStatus = status
  }

  showConnection(): void {
    const line = { type: 'connection', time: new Date().toISOString() }
    this.terminal.print(`${JSON.stringify(line)}\n`)
  }

  showRequest({ durationMs, ...request }: FinishedRequest): void {
    const time = new Date().toISOString()
    const line = { type: 'request', time, ...request, duration_ms: Math.round(durationMs) }
    this.terminal.print(`${JSON.stringify(line)}\n`)
  }
}

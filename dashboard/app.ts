import { signal } from '@preact/signals'
import { type ComponentChildren, createContext } from 'preact'
import { useContext, useEffect } from 'preact/hooks'
import type { SignInDocument } from '#server/admin/admin-login.ts'
import type { ApiClient, ApiFailure } from './api/api-client.ts'
import { LiveDocuments } from './api/live-document.ts'
import { AgentBatch } from './pages/agent-batch.ts'
import { Router } from './router.ts'

export interface DialogContent {
  readonly title: string
  /** Renders the content. Calling `close` closes the dialog and restores the previous focus. */
  readonly render: (close: () => void) => ComponentChildren
}

/** Application state shared by all components. */
export class App {
  readonly api: ApiClient
  readonly documents: LiveDocuments
  readonly router = new Router()
  /** The current time according to the node's clock, updated every second. */
  readonly nowMs = signal(Date.now())
  /** The admin port's sign-in methods and the signed-in user. Undefined until loaded. */
  readonly signIn = signal<SignInDocument | undefined>(undefined)
  /**
   * The open form or question. It is shown outside the page, with the data that it was opened with,
   * so polling can neither move it nor change what it acts on.
   */
  readonly dialog = signal<DialogContent | undefined>(undefined)
  /** True from a sign-out or a rejection until the node accepts the operator again. */
  readonly needsSignIn = signal(false)
  /** Outlives the Agents page, because the label editor does so when a token expires. */
  agentBatch: AgentBatch

  constructor(api: ApiClient) {
    void this.loadSignIn()
    this.api = api
    this.documents = new LiveDocuments(api)
    this.agentBatch = new AgentBatch(api)
    setInterval(() => {
      if (!document.hidden) this.nowMs.value = this.api.nowMs
    }, 1_000)
  }

  /** Fetches the available sign-in methods. Offers tokens if the node does not respond. */
  async loadSignIn(): Promise<void> {
    const request = fetch('sign-in.json').then(async (response) =>
      response.ok ? response.json() : undefined,
    )
    const signInInfo = (await request.catch(() => undefined)) as SignInDocument | undefined
    this.signIn.value = signInInfo ?? this.signIn.value ?? { takes_tokens: true }
  }

  /** Switches to another token, and forgets all that was loaded with the previous one. */
  setToken(token: string): void {
    this.needsSignIn.value = true
    this.api.setToken(token)
    this.api.lastWrite.value = undefined
    this.documents.clear()
  }

  /** Also discards unsaved input, which survives an expired token. */
  signOut(): void {
    this.dialog.value = undefined
    this.agentBatch = new AgentBatch(this.api)
    this.setToken('')
  }
}

export const AppContext = createContext<App | undefined>(undefined)

export function useApp(): App {
  const app = useContext(AppContext)
  if (app === undefined) throw new Error('useApp was called outside of an AppContext provider')
  return app
}

/** Whether the operator has write access. Pages hide their action buttons when false. */
export const CanWriteContext = createContext(true)

export function useCanWrite(): boolean {
  return useContext(CanWriteContext)
}

/** The current state of a polled API response, as returned by `useDocument`. */
export interface DocumentState<Document> {
  /** The latest response. Undefined until the first one arrives. */
  readonly value: Document | undefined
  readonly failure: ApiFailure | undefined
  /** Refetches the response immediately. */
  readonly refresh: () => void
}

/** Polls an API path while the component is mounted and returns the latest response. */
export function useDocument<Document>(path: string, intervalMs: number): DocumentState<Document> {
  const liveDocument = useApp().documents.get<Document>(path)
  useEffect(() => liveDocument.watch(intervalMs), [liveDocument, intervalMs])
  return {
    value: liveDocument.document.value,
    failure: liveDocument.failure.value,
    refresh: () => void liveDocument.refresh(),
  }
}

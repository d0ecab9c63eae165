import { signal } from '@preact/signals'
import { createContext } from 'preact'
import { useContext, useEffect } from 'preact/hooks'
import type { SignInDocument } from '../src/server/admin/admin-login.ts'
import type { ApiClient, ApiFailure } from './api/api-client.ts'
import { LiveDocuments } from './api/live-document.ts'
import { Router } from './router.ts'

/** What all parts of the page share. */
export class App {
  readonly api: ApiClient
  readonly documents: LiveDocuments
  readonly router = new Router()
  /** The time on the node, each second. */
  readonly nowMs = signal(Date.now())
  /** How the port lets people in, and who is logged in; undefined until the node has told. */
  readonly signIn = signal<SignInDocument | undefined>(undefined)

  constructor(api: ApiClient) {
    void this.readSignIn()
    this.api = api
    this.documents = new LiveDocuments(api)
    setInterval(() => {
      if (!document.hidden) this.nowMs.value = this.api.nowMs
    }, 1_000)
  }

  /** An older node has no such document, and takes tokens only. */
  async readSignIn(): Promise<void> {
    const read = fetch('sign-in.json').then(async (got) => (got.ok ? got.json() : undefined))
    const told = (await read.catch(() => undefined)) as SignInDocument | undefined
    this.signIn.value = told ?? this.signIn.value ?? { takes_tokens: true }
  }

  /** Signs in, or out with ''. */
  useToken(token: string): void {
    this.api.setToken(token)
    this.documents.refresh()
  }
}

export const AppContext = createContext<App | undefined>(undefined)

export function useApp(): App {
  const app = useContext(AppContext)
  if (app === undefined) throw new Error('this part is outside of the page')
  return app
}

/** Whether the operator may change something. Without that, pages leave out their controls. */
export const MayWriteContext = createContext(true)

export function useMayWrite(): boolean {
  return useContext(MayWriteContext)
}

/** A document of the API as a part of the page sees it. */
export interface Shown<Document> {
  /** The last value; undefined before the first. */
  readonly value: Document | undefined
  readonly failure: ApiFailure | undefined
  /** Reads it now. */
  readonly refresh: () => void
}

/** Shows a document of the API and keeps it fresh. */
export function useDocument<Document>(path: string, everyMs: number): Shown<Document> {
  const live = useApp().documents.get<Document>(path)
  useEffect(() => live.watch(everyMs), [live, everyMs])
  return {
    value: live.document.value,
    failure: live.failure.value,
    refresh: () => void live.refresh(),
  }
}

import type { ComponentType, JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import type { ClusterDocument } from '../src/server/features/nodes/cluster-operations.ts'
import { MayWriteContext, useApp, useDocument, type Shown } from './app.ts'
import { AgentDetail } from './pages/agent-detail.tsx'
import { AgentsPage } from './pages/agents-page.tsx'
import { ConfigPage } from './pages/config-page.tsx'
import { EndpointPage } from './pages/endpoint-page.tsx'
import { EndpointsPage } from './pages/endpoints-page.tsx'
import { JoinKeysPage } from './pages/join-keys-page.tsx'
import { NodesPage } from './pages/nodes-page.tsx'
import { OverviewPage } from './pages/overview-page.tsx'
import { RequestsPage } from './pages/requests-page.tsx'
import { SecurityPage } from './pages/security-page.tsx'
import { ServicesPage } from './pages/services-page.tsx'
import { UsagePage } from './pages/usage-page.tsx'
import { Empty } from './parts/state.tsx'
import { spanText } from './parts/quantities.ts'
import { hrefOf } from './router.ts'
import { SignIn } from './sign-in.tsx'

interface Page {
  readonly title: string
  readonly page: ComponentType
  /** The page of one item: `#/endpoints/shop`. */
  readonly item?: ComponentType
  /** The page that leads to this one, which then has no link of its own at the top. */
  readonly parent?: string
}

/** The pages by the first part of their address. */
const PAGES: Readonly<Record<string, Page>> = {
  '': { title: 'Overview', page: OverviewPage },
  nodes: { title: 'Nodes', page: NodesPage },
  agents: { title: 'Agents', page: AgentsPage, item: AgentDetail },
  'join-keys': { title: 'Join keys', page: JoinKeysPage, parent: 'agents' },
  endpoints: { title: 'Endpoints', page: EndpointsPage, item: EndpointPage },
  services: { title: 'Network services', page: ServicesPage, parent: 'endpoints' },
  requests: { title: 'Requests', page: RequestsPage },
  usage: { title: 'Usage', page: UsagePage },
  security: { title: 'Security', page: SecurityPage },
  config: { title: 'Configuration', page: ConfigPage },
}

const LINKS = Object.entries(PAGES).filter(([, { parent }]) => parent === undefined)
const NOT_FOUND: Page = { title: 'Not found', page: UnknownPage }

/** What surrounds each page: the way to the others, and whether what it shows is up to date. */
export function Shell(): JSX.Element {
  const { api, router, signIn } = useApp()
  const cluster = useDocument<ClusterDocument>('/cluster', 2_000)
  const [name = '', id] = router.route.value.path
  const { title: kind, page, item, parent = name } = PAGES[name] ?? NOT_FOUND
  const title = id === undefined ? kind : id
  const CurrentPage = id === undefined ? page : (item ?? UnknownPage)
  const status = cluster.failure?.status
  const isRefused = status === 401 || (status === 403 && signIn.value?.login?.user !== undefined)
  // An older node does not tell, and refuses what is not permitted.
  const mayWrite = cluster.value !== undefined && cluster.value.may_write !== false
  useEffect(() => {
    document.title = `${title} – Piko`
  }, [title])
  useEffect(focusSearchOnSlash, [])
  useEffect(() => {
    // On a narrow screen the names of the pages do not fit side by side.
    document.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest' })
  }, [name])
  return (
    <>
      <header class="top">
        <a class="brand" href={hrefOf([''])} aria-label="Piko, overview">
          <img src="icon.svg" alt="" width="28" height="22" />
          piko
        </a>
        <nav aria-label="Pages">
          {LINKS.map(([path, { title: text }]) => (
            <a key={path} href={hrefOf([path])} aria-current={path === parent ? 'page' : undefined}>
              {text}
            </a>
          ))}
        </nav>
        <Identity cluster={cluster.value} hasToken={api.token.value !== ''} />
      </header>
      <main>
        {isRefused ? (
          <SignIn />
        ) : (
          <MayWriteContext.Provider value={mayWrite}>
            <Staleness cluster={cluster} />
            <CurrentPage />
            <WriteWarning />
          </MayWriteContext.Provider>
        )}
      </main>
    </>
  )
}

const READER = 'Changes need a token with piko.admin: write, or the claims of admin.login.write.'
const OPEN_PORT = 'Changes need admin.auth, or a direct request to an admin port on loopback.'

/** The version, and the way out for an operator with a token or a login. */
function Identity(props: { cluster: ClusterDocument | undefined; hasToken: boolean }) {
  const app = useApp()
  const login = app.signIn.value?.login
  const isOpen = login === undefined && app.signIn.value?.takes_tokens === false
  return (
    <div class="identity">
      {props.cluster?.may_write === false && (
        <span class="tag" title={isOpen ? OPEN_PORT : READER}>
          Read-only
        </span>
      )}
      {props.cluster !== undefined && (
        <span title={`Node ${props.cluster.node_id} responds`}>{props.cluster.version}</span>
      )}
      {login?.user !== undefined && (
        <>
          <span>{login.user}</span>
          <a href={login.logout_url}>Sign out</a>
        </>
      )}
      {props.hasToken && (
        <button type="button" class="link" onClick={() => app.useToken('')}>
          Sign out
        </button>
      )}
    </div>
  )
}

/** Says that the page shows old values, and how old they are. */
function Staleness({ cluster: { failure } }: { cluster: Shown<ClusterDocument> }) {
  const { documents, nowMs } = useApp()
  const { receivedAtMs } = documents.get('/cluster')
  if (failure === undefined) return null
  // Reading the clock subscribes to it: the age grows each second.
  const ageMs = nowMs.value > 0 ? Date.now() - receivedAtMs : 0
  return (
    <p class="banner" role="alert">
      <strong>{failure.status === 0 ? 'The node does not respond.' : failure.message}</strong>{' '}
      {receivedAtMs > 0 && `These are the values of ${spanText(ageMs)} ago.`}
    </p>
  )
}

/** Says that the operator's last change may be lost, or is not in force on every node. */
function WriteWarning(): JSX.Element | null {
  const { written } = useApp().api
  const { durable = true, missing_nodes: missing = [], warnings = [] } = written.value ?? {}
  if (durable && missing.length === 0 && warnings.length === 0) return null
  const each = missing.map(({ id, error }) => `${id} (${error})`).join(', ')
  return (
    <div class="notice row pinned" role="alert">
      <div>
        {!durable && (
          <p>
            <strong>The node has not saved your last change to a disk.</strong> A stop of all nodes
            can lose it. Check <code>state_dir</code>.
          </p>
        )}
        {each !== '' && <p>These nodes do not enforce your last change yet: {each}.</p>}
        {warnings.map((warning) => (
          <p key={warning}>Your last change is in force, but {warning}.</p>
        ))}
      </div>
      <button type="button" onClick={() => (written.value = undefined)}>
        Dismiss
      </button>
    </div>
  )
}

function UnknownPage(): JSX.Element {
  return (
    <Empty title="This address leads to no page.">
      <p>
        <a href={hrefOf([''])}>Go to the overview</a>
      </p>
    </Empty>
  )
}

/** `/` leads to the search of the page, as in most tools. */
function focusSearchOnSlash(): () => void {
  const press = (event: KeyboardEvent): void => {
    const isTyping = event.target instanceof HTMLElement && event.target.matches('input, select')
    if (event.key !== '/' || isTyping || event.ctrlKey || event.metaKey) return
    const search = document.querySelector<HTMLInputElement>('input[type=search]')
    if (search === null) return
    event.preventDefault()
    search.select()
  }
  document.addEventListener('keydown', press)
  return () => document.removeEventListener('keydown', press)
}

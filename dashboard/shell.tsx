import type { ComponentType, JSX } from 'preact'
import { useEffect } from 'preact/hooks'
import type { ClusterDocument } from '#server/features/nodes/cluster-operations.ts'
import { CanWriteContext, useApp, useDocument, type DocumentState } from './app.ts'
import { AccessPage } from './pages/access-page.tsx'
import { AgentDetail } from './pages/agent-detail.tsx'
import { AgentsPage } from './pages/agents-page.tsx'
import { ChangesPage } from './pages/changes-page.tsx'
import { ConfigPage } from './pages/config-page.tsx'
import { EndpointPage } from './pages/endpoint-page.tsx'
import { EndpointsPage } from './pages/endpoints-page.tsx'
import { JoinKeysPage } from './pages/join-keys-page.tsx'
import { NodesPage } from './pages/nodes-page.tsx'
import { OverviewPage } from './pages/overview-page.tsx'
import { RequestsPage } from './pages/requests-page.tsx'
import { SecurityPage } from './pages/security-page.tsx'
import { ServicesPage } from './pages/services-page.tsx'
import { TenantsPage } from './pages/tenants-page.tsx'
import { UpdatesPage } from './pages/updates-page.tsx'
import { UsagePage } from './pages/usage-page.tsx'
import { DialogHost } from './parts/dialog.tsx'
import { EmptyState } from './parts/state.tsx'
import { formatDuration } from './parts/quantities.ts'
import { buildHref } from './router.ts'
import { SignIn } from './sign-in.tsx'

interface Page {
  readonly title: string
  readonly page: ComponentType
  /** The detail page for a single item, such as `#/endpoints/shop`. */
  readonly detailPage?: ComponentType
  /** The page that links to this one. Pages with a parent don't appear in the navigation bar. */
  readonly parent?: string
}

/** All pages, keyed by the first path segment of their route. */
const PAGES: Readonly<Record<string, Page>> = {
  '': { title: 'Overview', page: OverviewPage },
  endpoints: { title: 'Endpoints', page: EndpointsPage, detailPage: EndpointPage },
  services: { title: 'Network services', page: ServicesPage, parent: 'endpoints' },
  access: { title: 'Access', page: AccessPage },
  agents: { title: 'Agents', page: AgentsPage, detailPage: AgentDetail },
  'join-keys': { title: 'Join keys', page: JoinKeysPage, parent: 'agents' },
  updates: { title: 'Updates', page: UpdatesPage, parent: 'agents' },
  requests: { title: 'Requests', page: RequestsPage },
  changes: { title: 'Changes', page: ChangesPage },
  tenants: { title: 'Tenants', page: TenantsPage },
  usage: { title: 'Usage', page: UsagePage },
  nodes: { title: 'Nodes', page: NodesPage },
  security: { title: 'Security', page: SecurityPage },
  config: { title: 'Configuration', page: ConfigPage },
}

const PAGES_BY_NAME = new Map(Object.entries(PAGES))
const NAV_LINKS = Object.entries(PAGES).filter(([, { parent }]) => parent === undefined)
const NOT_FOUND: Page = { title: 'Not found', page: NotFoundPage }

/** The layout around every page: the navigation bar, sign-in, and stale-data warnings. */
export function Shell(): JSX.Element {
  const { api, router } = useApp()
  const cluster = useDocument<ClusterDocument>('/cluster', 2_000)
  const [name = '', id] = router.route.value.path
  const { title: pageTitle, page, detailPage, parent = name } = PAGES_BY_NAME.get(name) ?? NOT_FOUND
  const title = id === undefined ? pageTitle : id
  const CurrentPage = id === undefined ? page : (detailPage ?? NotFoundPage)
  const needsSignIn = useNeedsSignIn(cluster)
  const canWrite = cluster.value?.may_write === true
  useEffect(() => {
    document.title = `${title} – Piko`
  }, [title])
  useEffect(focusSearchOnSlash, [])
  useEffect(ignoreHeldEnter, [])
  useEffect(() => {
    // On narrow screens the navigation bar overflows, so scroll the current link into view.
    document.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest' })
  }, [name])
  return (
    <>
      <header class="top">
        <a class="brand" href={buildHref([''])} aria-label="Piko, overview">
          <img src="icon.svg" alt="" width="28" height="22" />
          piko
        </a>
        <nav aria-label="Pages">
          {NAV_LINKS.map(([path, { title: text }]) => (
            <a
              key={path}
              href={buildHref([path])}
              aria-current={path === parent ? 'page' : undefined}
            >
              {text}
            </a>
          ))}
        </nav>
        <Identity cluster={cluster.value} hasToken={api.token.value !== ''} />
      </header>
      <main>
        {needsSignIn ? (
          <SignIn />
        ) : (
          <CanWriteContext.Provider value={canWrite}>
            <StaleDataBanner cluster={cluster} />
            {cluster.value?.may_write === false && <NoAuthNotice />}
            <CurrentPage />
            <WriteWarning />
          </CanWriteContext.Provider>
        )}
        <DialogHost isHidden={needsSignIn} />
      </main>
    </>
  )
}

/** Only a successful response ends the sign-in page, so that no other failure uncovers old data. */
function useNeedsSignIn({ value, failure }: DocumentState<ClusterDocument>): boolean {
  const app = useApp()
  const isRejected =
    failure?.status === 401 ||
    failure?.code === 'insufficient-scope' ||
    (failure?.status === 403 && app.signIn.value?.login?.user !== undefined)
  const isAccepted = value !== undefined && failure === undefined
  useEffect(() => {
    if (!isRejected && !(isAccepted && app.needsSignIn.peek())) return
    app.needsSignIn.value = isRejected
    // The session has expired or begun since the page was loaded.
    void app.loadSignIn()
  }, [app, isRejected, isAccepted])
  return isRejected || app.needsSignIn.value
}

const READ_ONLY_TOKEN_HINT =
  'Making changes requires a token with piko.admin: write, or the claims in admin.login.write.'
const NO_AUTH_HINT =
  'To make changes, configure admin.auth, or connect directly to an admin port that listens ' +
  'on a loopback address.'

function useIsAuthDisabled(): boolean {
  const { value } = useApp().signIn
  return value?.login === undefined && value?.takes_tokens === false
}

/** Explains how to get full access to a node without admin authentication. */
function NoAuthNotice() {
  if (!useIsAuthDisabled()) return null
  return (
    <p class="notice" role="note">
      To see requests and make changes, run <code>piko server --dev</code> and open this page on
      localhost. In production, set <code>admin.auth</code> and sign in.
    </p>
  )
}

/** Shows the node's version, the signed-in user and the sign-out link. */
function Identity(props: { cluster: ClusterDocument | undefined; hasToken: boolean }) {
  const app = useApp()
  const login = app.signIn.value?.login
  const isAuthDisabled = useIsAuthDisabled()
  return (
    <div class="identity">
      {props.cluster?.may_write === false && (
        <span class="tag" title={isAuthDisabled ? NO_AUTH_HINT : READ_ONLY_TOKEN_HINT}>
          Read-only
        </span>
      )}
      {props.cluster !== undefined && (
        <span title={`Served by node ${props.cluster.node_id}`}>{props.cluster.version}</span>
      )}
      {login?.user !== undefined && (
        <>
          <span>{login.user}</span>
          <a href={login.logout_url}>Sign out</a>
        </>
      )}
      {props.hasToken && (
        <button type="button" class="link" onClick={() => app.signOut()}>
          Sign out
        </button>
      )}
    </div>
  )
}

/** Shows a banner when polling fails, with the age of the data on the page. */
function StaleDataBanner({ cluster: { failure } }: { cluster: DocumentState<ClusterDocument> }) {
  const { documents, nowMs } = useApp()
  const { receivedAtMs } = documents.get('/cluster')
  if (failure === undefined) return null
  // Read `nowMs` only to subscribe to the signal, so that the age is re-rendered every second.
  const ageMs = nowMs.value > 0 ? Date.now() - receivedAtMs : 0
  return (
    <p class="banner" role="alert">
      <strong>{failure.status === 0 ? 'The node is not responding.' : failure.message}</strong>{' '}
      {receivedAtMs > 0 && `Showing data from ${formatDuration(ageMs)} ago.`}
    </p>
  )
}

/** Warns if the operator's last write was not persisted or has not reached every node. */
function WriteWarning(): JSX.Element | null {
  const { lastWrite } = useApp().api
  const {
    durable: isDurable = true,
    missing_nodes: missingNodes = [],
    warnings = [],
  } = lastWrite.value ?? {}
  if (isDurable && missingNodes.length === 0 && warnings.length === 0) return null
  const nodeList = missingNodes.map(({ id, error }) => `${id} (${error})`).join(', ')
  return (
    <div class="notice row pinned" role="alert">
      <div>
        {!isDurable && (
          <p>
            <strong>The node has not saved your last change to disk.</strong> It may be lost if all
            nodes stop. Check <code>state_dir</code>.
          </p>
        )}
        {nodeList !== '' && <p>These nodes have not applied your last change yet: {nodeList}.</p>}
        {warnings.map((warning) => (
          <p key={warning}>Your last change was applied, but {warning}.</p>
        ))}
      </div>
      <button type="button" onClick={() => (lastWrite.value = undefined)}>
        Dismiss
      </button>
    </div>
  )
}

function NotFoundPage(): JSX.Element {
  return (
    <EmptyState title="Page not found.">
      <p>
        <a href={buildHref([''])}>Go to the overview</a>
      </p>
    </EmptyState>
  )
}

/** Makes the `/` key focus the search box. Returns a function that removes the shortcut. */
function focusSearchOnSlash(): () => void {
  const onKeyDown = (event: KeyboardEvent): void => {
    const isTyping =
      event.target instanceof HTMLElement && event.target.matches('input, select, textarea')
    if (event.key !== '/' || isTyping || event.ctrlKey || event.metaKey) return
    const searchInput = document.querySelector<HTMLInputElement>('input[type=search]')
    if (searchInput === null) return
    event.preventDefault()
    searchInput.select()
  }
  document.addEventListener('keydown', onKeyDown)
  return () => document.removeEventListener('keydown', onKeyDown)
}

/**
 * Keeps a held Enter key from pressing each button that gets the focus, such as a question's.
 * Returns a function that undoes this.
 */
function ignoreHeldEnter(): () => void {
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key === 'Enter' && event.repeat) event.preventDefault()
  }
  document.addEventListener('keydown', onKeyDown)
  return () => document.removeEventListener('keydown', onKeyDown)
}

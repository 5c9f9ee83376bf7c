/** The layout of all pages: the name of the node, the navigation, and the login. */

import type { ComponentType } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import type { ClusterStatus } from '../client/browser.ts'
import type { Permission } from '../wire/model/permissions/types.ts'
import { Down } from './down.tsx'
import { Login } from './login.tsx'
import { FindMessage } from './messages/find-message.tsx'
import type { PageProps } from './page.ts'
import { Connections } from './pages/connections.tsx'
import { DeadLetters } from './pages/dead-letters.tsx'
import { ExchangePage } from './pages/exchange.tsx'
import { Exchanges } from './pages/exchanges.tsx'
import { FailedJobs } from './pages/failed-jobs.tsx'
import { GroupPage } from './pages/group.tsx'
import { Groups } from './pages/groups.tsx'
import { Limits } from './pages/limits.tsx'
import { MessagePage } from './pages/message.tsx'
import { Nodes } from './pages/nodes.tsx'
import { Overview } from './pages/overview.tsx'
import { QueuePage } from './pages/queue.tsx'
import { Queues } from './pages/queues.tsx'
import { Redis } from './pages/redis.tsx'
import { RedisKeyPage } from './pages/redis-key.tsx'
import { SchedulePage } from './pages/schedule.tsx'
import { Schedules } from './pages/schedules.tsx'
import { Services } from './pages/services.tsx'
import { StreamPage } from './pages/stream.tsx'
import { Streams } from './pages/streams.tsx'
import { UserPage } from './pages/user.tsx'
import { Users } from './pages/users.tsx'
import { VirtualHosts } from './pages/virtual-hosts.tsx'
import { Dialogs } from './parts/action.tsx'
import { MissingMembers, missingMembers } from './parts/missing-members.tsx'
import { Alerts, Failure } from './parts/notice.tsx'
import { OwnPassword } from './parts/own-password.tsx'
import { StaleNotice } from './parts/stale-notice.tsx'
import { MayContext, mayOf } from './permissions.ts'
import { SECOND, usePoll, useStaleness } from './poll.ts'
import { linkTo, useRoute } from './route.ts'
import { ClientContext, type Session, useClient, useSession } from './session.ts'
import { type NodeStatus, statusOf } from './status.ts'
import { useTitle } from './title.ts'

interface Page {
  readonly path: string
  readonly title: string
  /** The navigation shows the page only to users with one of these permissions. */
  readonly needs: readonly Permission[]
  readonly View: ComponentType<PageProps>
  /** The detail page of one item of the list. */
  readonly One?: ComponentType<PageProps>
}

const pages: readonly Page[] = [
  { path: '', title: 'Overview', needs: ['observe'], View: Overview },
  { path: 'queues', title: 'Queues', needs: ['observe', 'read'], View: Queues, One: QueuePage },
  { path: 'dead-letters', title: 'Dead letters', needs: ['observe', 'read'], View: DeadLetters },
  { path: 'streams', title: 'Streams', needs: ['observe', 'read'], View: Streams, One: StreamPage },
  { path: 'groups', title: 'Groups', needs: ['observe', 'read'], View: Groups, One: GroupPage },
  {
    path: 'schedules',
    title: 'Schedules',
    needs: ['observe', 'write', 'publish'],
    View: Schedules,
    One: SchedulePage,
  },
  { path: 'services', title: 'Services', needs: ['observe'], View: Services },
  { path: 'exchanges', title: 'Exchanges', needs: ['observe', 'read'], View: Exchanges, One: ExchangePage },
  { path: 'virtual-hosts', title: 'Virtual hosts', needs: ['observe'], View: VirtualHosts },
  { path: 'redis', title: 'Redis', needs: ['observe', 'read'], View: Redis, One: RedisKeyPage },
  { path: 'connections', title: 'Connections', needs: ['observe'], View: Connections },
  { path: 'nodes', title: 'Nodes', needs: ['observe'], View: Nodes },
  { path: 'limits', title: 'Limits', needs: ['observe'], View: Limits },
  { path: 'users', title: 'Users', needs: ['admin'], View: Users, One: UserPage },
  { path: 'failed-jobs', title: 'Failed jobs', needs: [], View: FailedJobs },
  { path: 'messages', title: 'Message', needs: [], View: MessagePage },
]

/** A node gives its status without asking the others. So it counts as silent after this time, long before a timeout. */
const SILENCE_MS = 2 * SECOND

export function App() {
  const session = useSession()
  return (
    <Dialogs>
      <Content session={session} />
    </Dialogs>
  )
}

function Content({ session }: { readonly session: Session }) {
  const { phase, logIn } = session
  switch (phase.type) {
    case 'connecting':
      return <p class="nothing">Connecting…</p>
    case 'login':
      return <Login rejection={phase.rejection} credentials={session.credentials} logIn={logIn} />
    case 'down':
      return <Down error={phase.error} session={session} />
    case 'up':
      return (
        <ClientContext.Provider value={phase.client}>
          <Layout session={session} />
        </ClientContext.Provider>
      )
  }
}

function Layout({ session }: { readonly session: Session }) {
  const client = useClient()
  const route = useRoute()
  const { value: answer, error } = usePoll(
    (): Promise<ClusterStatus> => client.admin.cluster(answer && { signal: AbortSignal.timeout(SILENCE_MS) }),
    SECOND,
  )
  const staleness = useStaleness()
  const status = answer === undefined ? undefined : statusOf(answer)
  const login = answer?.login
  const may = mayOf(answer?.permissions)
  const offered = answer === undefined ? [] : pages.filter(({ needs }) => needs.some((permission) => may(permission)))
  // If the URL names no known page, the first page that the user may see is shown.
  const page = pages.find(({ path }) => path !== '' && path === route.page) ?? offered[0]
  const View = (route.name !== undefined && page?.One) || page?.View
  useLayoutEffect(() => void scrollTo(0, 0), [route.page, route.name])
  useTitle(route.name, page?.title, status?.clusterName ?? 'meshmq')
  return (
    <div class="layout">
      <a class="brand" href="#/">
        meshmq
      </a>
      <nav class="pages" aria-label="Main">
        {offered.map((each) => (
          <a key={each.path} href={linkTo(each.path)} aria-current={each === page ? 'page' : undefined}>
            {each.title}
          </a>
        ))}
      </nav>
      <header>
        {(may('observe') || may('read')) && <FindMessage />}
        <span class="node">
          <i class={`dot ${staleness === undefined && (status === undefined || isHealthy(status)) ? 'good' : 'bad'}`} />
          {status === undefined ? answer?.node : `${status.clusterName} / ${status.node}`}
          {login !== undefined && (
            <span class="who">
              <b>{login.user}</b> {login.identity}
            </span>
          )}
          {login !== undefined && login.identity === undefined && session.credentials?.password !== undefined && (
            <OwnPassword user={login.user} />
          )}
          {session.credentials !== undefined && (
            <button type="button" onClick={session.logOut}>
              Log out
            </button>
          )}
        </span>
      </header>
      <main class={staleness && 'stale'} tabIndex={-1}>
        <StaleNotice staleness={staleness} status={status} />
        <Failure error={error} />
        {answer === undefined && error === undefined && <p class="nothing">Loading…</p>}
        {status !== undefined && <Alerts alarms={status.alarms} />}
        {status !== undefined && <MissingMembers status={status} />}
        {answer !== undefined && View === undefined && (
          <p class="notice">
            This user has nothing to see here: that takes the permission ‘queues’, ‘publish’ or ‘observe’.
          </p>
        )}
        {answer !== undefined && View !== undefined && (
          <MayContext.Provider value={may}>
            {/* The key resets the state of the view when another item is opened. */}
            <View key={`${page!.path}/${route.name}`} route={route} status={status} />
          </MayContext.Provider>
        )}
      </main>
    </div>
  )
}

const isHealthy = (status: NodeStatus) => status.alarms.length === 0 && missingMembers(status).length === 0

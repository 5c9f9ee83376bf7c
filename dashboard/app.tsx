/** The layout of all pages: the name of the node, the navigation, and the login. */
import type { ComponentType } from 'preact'
import { useState } from 'preact/hooks'
import { Down } from './down.tsx'
import { Login } from './login.tsx'
import type { PageProps } from './page.ts'
import { Connections } from './pages/connections.tsx'
import { DeadLetters } from './pages/dead-letters.tsx'
import { Nodes } from './pages/nodes.tsx'
import { Overview } from './pages/overview.tsx'
import { QueuePage } from './pages/queue.tsx'
import { Queues } from './pages/queues.tsx'
import { UserPage } from './pages/user.tsx'
import { Users } from './pages/users.tsx'
import { ActionDialog, type ActionProps, DialogContext } from './parts/action.tsx'
import { MissingMembers, missingMembers } from './parts/missing-members.tsx'
import { Alerts, Failure } from './parts/notice.tsx'
import { OwnPassword } from './parts/own-password.tsx'
import { SECOND, usePoll } from './poll.ts'
import { linkTo, useRoute } from './route.ts'
import { ClientContext, type Session, useClient, useSession } from './session.ts'
import { type NodeStatus, statusOf } from './status.ts'

interface Page {
  readonly path: string
  readonly title: string
  readonly View: ComponentType<PageProps>
  /** The detail page of one item of the list. */
  readonly One?: ComponentType<PageProps>
}

const pages: readonly Page[] = [
  { path: '', title: 'Overview', View: Overview },
  { path: 'queues', title: 'Queues', View: Queues, One: QueuePage },
  { path: 'dead-letters', title: 'Dead letters', View: DeadLetters },
  { path: 'connections', title: 'Connections', View: Connections },
  { path: 'nodes', title: 'Nodes', View: Nodes },
  { path: 'users', title: 'Users', View: Users, One: UserPage },
]

export function App() {
  const session = useSession()
  const [action, setAction] = useState<ActionProps | undefined>(undefined)
  return (
    <DialogContext.Provider value={setAction}>
      <Content session={session} />
      {/* A change of a user may end the session of this page. The dialog is outside it, so its result stays. */}
      {action !== undefined && <ActionDialog action={action} close={() => setAction(undefined)} />}
    </DialogContext.Provider>
  )
}

function Content({ session }: { readonly session: Session }) {
  const { phase, logIn } = session
  switch (phase.type) {
    case 'connecting':
      return <p class="nothing">Connecting…</p>
    case 'login':
      return <Login rejection={phase.rejection} logIn={logIn} />
    case 'down':
      return <Down error={phase.error} session={session} />
    case 'up':
      return (
        <ClientContext.Provider value={phase.client}>
          <Layout session={session} disconnection={phase.disconnection} />
        </ClientContext.Provider>
      )
  }
}

function Layout({ session, disconnection }: { readonly session: Session; readonly disconnection: Error | undefined }) {
  const client = useClient()
  const route = useRoute()
  const { value: answer, error } = usePoll(() => client.admin.cluster(), 2 * SECOND)
  const status = answer === undefined ? undefined : statusOf(answer)
  const page = pages.find(({ path }) => path === route.page) ?? pages[0]!
  const View = (route.name !== undefined && page.One) || page.View
  return (
    <>
      <header>
        <a class="brand" href="#/">
          meshmq
        </a>
        <nav aria-label="Main">
          {pages.map(({ path, title }) => (
            <a key={path} href={linkTo(path)} aria-current={path === page.path ? 'page' : undefined}>
              {title}
            </a>
          ))}
        </nav>
        <span class="node">
          {status !== undefined && (
            <>
              <i class={`dot ${disconnection === undefined && isHealthy(status) ? 'good' : 'bad'}`} />
              {status.clusterName} / {status.node}
            </>
          )}
          {session.credentials !== undefined && 'user' in session.credentials && (
            <OwnPassword user={session.credentials.user} />
          )}
          {session.credentials !== undefined && (
            <button type="button" onClick={session.logOut}>
              Log out
            </button>
          )}
        </span>
      </header>
      <main>
        {disconnection !== undefined && (
          <Failure error={new Error(`No connection to the node: ${disconnection.message}`)} />
        )}
        {disconnection === undefined && <Failure error={error} />}
        {answer === undefined && <p class="nothing">Loading…</p>}
        {answer !== undefined && status === undefined && (
          <p class="notice bad">This user may not see the cluster: the permission ‘observe’ is missing.</p>
        )}
        {status !== undefined && (
          <>
            <Alerts alarms={status.alarms} />
            <MissingMembers status={status} />
            {/* The key resets the state of the view when another queue or user is opened. */}
            <View key={`${page.path}/${route.name}`} route={route} status={status} />
          </>
        )}
      </main>
    </>
  )
}

const isHealthy = (status: NodeStatus) => status.alarms.length === 0 && missingMembers(status).length === 0

/** The frame of all pages: the name of the node, the way to the other pages, and the login. */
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
import { AskContext, Question, type Work } from './parts/action.tsx'
import { MissingMembers, missingMembers } from './parts/missing-members.tsx'
import { Alarms, Failure } from './parts/notice.tsx'
import { OwnPassword } from './parts/own-password.tsx'
import { SECOND, usePoll } from './poll.ts'
import { linkTo, useRoute } from './route.ts'
import { ClientContext, type Session, useClient, useSession } from './session.ts'
import { type NodeStatus, statusOf } from './status.ts'

interface Page {
  readonly path: string
  readonly title: string
  readonly View: ComponentType<PageProps>
  /** Shows one thing of the list. */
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
  const [work, setWork] = useState<Work | undefined>(undefined)
  return (
    <AskContext.Provider value={setWork}>
      <Content session={session} />
      {/* Work on users may end the session of this page. Its result stays until it is read. */}
      {work !== undefined && <Question work={work} close={() => setWork(undefined)} />}
    </AskContext.Provider>
  )
}

function Content({ session }: { readonly session: Session }) {
  const { phase, logIn } = session
  switch (phase.type) {
    case 'connecting':
      return <p class="nothing">Connecting…</p>
    case 'login':
      return <Login refusal={phase.refusal} logIn={logIn} />
    case 'down':
      return <Down error={phase.error} session={session} />
    case 'up':
      return (
        <ClientContext.Provider value={phase.client}>
          <Frame session={session} trouble={phase.trouble} />
        </ClientContext.Provider>
      )
  }
}

function Frame({ session, trouble }: { readonly session: Session; readonly trouble: Error | undefined }) {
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
              <i class={`dot ${trouble === undefined && isWell(status) ? 'good' : 'bad'}`} />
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
        {trouble !== undefined && <Failure error={new Error(`No connection to the node: ${trouble.message}`)} />}
        {trouble === undefined && <Failure error={error} />}
        {answer === undefined && <p class="nothing">Loading…</p>}
        {answer !== undefined && status === undefined && (
          <p class="notice bad">This user may not see the cluster: the right ‘observe’ is missing.</p>
        )}
        {status !== undefined && (
          <>
            <Alarms alarms={status.alarms} />
            <MissingMembers status={status} />
            {/* Another queue is another page, so nothing of the last one stays. */}
            <View key={`${page.path}/${route.name}`} route={route} status={status} />
          </>
        )}
      </main>
    </>
  )
}

const isWell = (status: NodeStatus) => status.alarms.length === 0 && missingMembers(status).length === 0

/**
 * The page shown while no session can be opened, for example because the cluster has no leader. It reads the node's
 * status over plain HTTP.
 */
import { MeshError } from '../client/browser.ts'
import { MissingMembers } from './parts/missing-members.tsx'
import { NodeDetails } from './parts/node-details.tsx'
import { Alerts } from './parts/notice.tsx'
import { SECOND, usePoll } from './poll.ts'
import { fetchStatus, type Session } from './session.ts'
import type { NodeStatus } from './status.ts'
import { useTitle } from './title.ts'

export function Down({ error, session }: { readonly error: Error; readonly session: Session }) {
  useTitle('No session', 'meshmq')
  const { value: status, error: statusError } = usePoll(() => loadStatus(session), 2 * SECOND)
  // A browser does not say why a socket has failed, so the text of such an error is only a guess.
  const isUnreachable = error instanceof MeshError && error.code === 'Connection'
  return (
    <main>
      <div class="title">
        <h1>No session</h1>
        <p class="buttons">
          {session.credentials !== undefined && (
            <button type="button" onClick={session.logOut}>
              Log out
            </button>
          )}
        </p>
      </div>
      <p>
        This page keeps trying to connect to the node. {!isUnreachable && `The last attempt failed: ${error.message}`}
      </p>
      {statusError !== undefined && (
        <p class="notice bad">The status of the node is not available: {statusError.message}</p>
      )}
      {status !== undefined && (
        <>
          <Alerts alarms={status.alarms} />
          <MissingMembers status={status} />
          {isUnreachable && status.alarms.length === 0 && (
            <p class="notice">
              The node is ready, but refuses connections from this page. If you have opened the page under a host name,
              start the node with <code>--origin {location.origin}</code>.
            </p>
          )}
          <NodeDetails status={status} />
        </>
      )}
    </main>
  )
}

async function loadStatus({ credentials }: Session): Promise<NodeStatus> {
  const response = await fetchStatus(credentials)
  if (!response.ok) throw new Error(`${response.status} ${response.statusText}`)
  return (await response.json()) as NodeStatus
}

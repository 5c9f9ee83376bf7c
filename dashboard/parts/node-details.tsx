/** The members of the cluster, and the state of the node that serves the page. */
import { bytes, count } from '../format.ts'
import type { Member, NodeStatus } from '../status.ts'

export function NodeDetails({ status }: { readonly status: NodeStatus }) {
  const { machine } = status
  return (
    <>
      <h2>Members</h2>
      <div class="scroll">
        <table class="list">
          <thead>
            <tr>
              <th>Node</th>
              <th>State</th>
              <th>Role</th>
              <th class="number" title="Log entries that the member does not have yet. Only the leader reports this.">
                Behind by
              </th>
              <th class="minor">Address</th>
            </tr>
          </thead>
          <tbody>
            {status.members.map((member) => (
              <MemberRow key={member.id} member={member} status={status} />
            ))}
          </tbody>
        </table>
      </div>
      {status.leader !== undefined && status.leader !== status.node && (
        <p class="quiet">Only the leader, {status.leader}, reports the lag of the members: open its dashboard.</p>
      )}
      <h2>This node: {status.node}</h2>
      <dl class="details columns">
        <Detail label="Role" value={status.role} />
        <Detail label="Leader" value={status.leader ?? 'none'} isBad={status.leader === undefined} />
        <Detail label="Term" value={count(status.term)} />
        <Detail
          label="Applied"
          value={`${count(status.appliedIndex)} of ${count(status.commitIndex)} committed entries`}
        />
        <Detail label="Log" value={`entries ${count(status.firstIndex)} to ${count(status.lastIndex)}`} />
        <Detail
          label="Checkpoint"
          value={status.checkpointIndex === 0 ? 'none' : `at ${count(status.checkpointIndex)}`}
        />
        <Detail label="Free disk" value={bytes(status.diskFreeBytes)} />
        <Detail label="Memory" value={bytes(status.memoryBytes)} />
        <Detail label="Sessions" value={count(status.sessions)} />
        <Detail label="Release" value={status.version} />
        <Detail label="Machine version" value={`${machine.version} of ${machine.known}`} />
        {machine.waitsFor.length > 0 && <Detail label="Upgrade waits for" value={machine.waitsFor.join(', ')} />}
      </dl>
    </>
  )
}

function MemberRow({ member, status }: { readonly member: Member; readonly status: NodeStatus }) {
  const { id, connected, down, progress, role, url } = member
  const isLeader = id === status.leader
  return (
    <tr>
      <td class="name">{id}</td>
      <td>
        <i class={`dot ${connected ? 'good' : 'bad'}`} />
        {connected ? 'connected' : down ? 'down' : 'unreachable'}
      </td>
      <td>{isLeader ? 'leader' : role}</td>
      <td class="number">{isLeader ? count(0) : progress === undefined ? '–' : count(progress.lagEntries)}</td>
      <td class="minor name">
        {url === undefined ? (
          '–'
        ) : id === status.node ? (
          url
        ) : (
          <a href={url.replace(/^ws/, 'http')} title="Open the dashboard of this node">
            {url}
          </a>
        )}
      </td>
    </tr>
  )
}

interface DetailProps {
  readonly label: string
  readonly value: string
  readonly isBad?: boolean
}

function Detail({ label, value, isBad = false }: DetailProps) {
  return (
    <div>
      <dt>{label}</dt>
      <dd class={isBad ? 'bad' : ''}>{value}</dd>
    </div>
  )
}

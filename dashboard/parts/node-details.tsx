/** The members of the cluster, and the state of the node that serves the page. */

import type { ClusterMember } from '../../client/browser.ts'
import { bytes, count } from '../format.ts'
import { dashboardOf, type NodeStatus } from '../status.ts'
import { Detail } from './details.tsx'
import { Time } from './time.tsx'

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
      <p>
        Last backup: {status.lastBackupMs === undefined ? 'none recorded' : <Time at={new Date(status.lastBackupMs)} />}
      </p>
      <h2>This node: {status.node}</h2>
      <dl class="details columns">
        <Detail label="Role">{status.role}</Detail>
        <Detail label="Leader">{status.leader ?? <span class="bad">none</span>}</Detail>
        <Detail label="Term">{count(status.term)}</Detail>
        <Detail label="Applied">{`${count(status.appliedIndex)} of ${count(status.commitIndex)} committed entries`}</Detail>
        <Detail label="Log">{`entries ${count(status.firstIndex)} to ${count(status.lastIndex)}`}</Detail>
        <Detail label="Checkpoint">
          {status.checkpointIndex === 0 ? 'none' : `at ${count(status.checkpointIndex)}`}
        </Detail>
        <Detail label="Free disk">{bytes(status.diskFreeBytes)}</Detail>
        <Detail label="Memory">{bytes(status.memoryBytes)}</Detail>
        <Detail label="Sessions">{count(status.sessions)}</Detail>
        <Detail label="Release">{status.version}</Detail>
        <Detail label="Machine version">{`${machine.version} of ${machine.known}`}</Detail>
        {machine.waitsFor.length > 0 && <Detail label="Upgrade waits for">{machine.waitsFor.join(', ')}</Detail>}
      </dl>
    </>
  )
}

function MemberRow({ member, status }: { readonly member: ClusterMember; readonly status: NodeStatus }) {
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
          <a href={dashboardOf(url)} title="Open the dashboard of this node">
            {url}
          </a>
        )}
      </td>
    </tr>
  )
}

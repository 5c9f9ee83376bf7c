/** The members of the cluster, and the state of the node that serves the page. */

import type { ClusterMember, NodeResources } from '../../client/browser.ts'
import { installText, quorumText } from '../../wire/model/management/member-text.ts'
import { bytes, count } from '../format.ts'
import { dashboardOf, type NodeStatus } from '../status.ts'
import { Detail } from './details.tsx'
import { Time } from './time.tsx'

interface NodeDetailsProps {
  readonly status: NodeStatus
  /** A follower knows the lag of the members only from these. */
  readonly resources?: readonly NodeResources[] | undefined
}

export function NodeDetails({ status, resources }: NodeDetailsProps) {
  const { machine } = status
  const voters = status.members.filter(({ role }) => role === 'voter').length
  const spareVoters = status.spareVoters ?? resources?.find(({ node }) => node === status.leader)?.spareVoters
  return (
    <>
      <h2>Members</h2>
      {spareVoters !== undefined && <p>{quorumText(voters, spareVoters)}.</p>}
      <div class="scroll">
        <table class="list">
          <thead>
            <tr>
              <th>Node</th>
              <th>State</th>
              <th>Role</th>
              <th class="number" title="Log entries that the member does not have yet">
                Behind by
              </th>
              <th class="minor">Address</th>
            </tr>
          </thead>
          <tbody>
            {status.members.map((member) => (
              <MemberRow
                key={member.id}
                member={member}
                status={status}
                resources={resources?.find(({ node }) => node === member.id)}
              />
            ))}
          </tbody>
        </table>
      </div>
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

interface MemberRowProps {
  readonly member: ClusterMember
  readonly status: NodeStatus
  readonly resources: NodeResources | undefined
}

function MemberRow({ member, status, resources }: MemberRowProps) {
  const lagEntries = member.progress?.lagEntries ?? resources?.lagEntries
  const { id, connected, down, role, url } = member
  const isLeader = id === status.leader
  return (
    <tr>
      <td class="name">{id}</td>
      <td>
        <i class={`dot ${connected ? 'good' : 'bad'}`} />
        {connected ? 'connected' : down ? 'down' : 'unreachable'}
        {resources?.install && <div class="quiet">{installText(resources.install, bytes)}</div>}
      </td>
      <td>{isLeader ? 'leader' : role}</td>
      <td class="number">{isLeader ? count(0) : lagEntries === undefined ? '–' : count(lagEntries)}</td>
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

/** Detects that no leader can be elected because too many voters have restarted without their data. */
import type { Member, Membership } from '../../raft/index.ts'
import { LOST_MAJORITY } from '../base/member-statuses.ts'
import type { PeerIdentity } from '../peers/handshake.ts'

export type PeerDirectory = Pick<PeerIdentity, 'incarnation' | 'clusterId'>

/**
 * Returns a message for operators if so many voters have come back without their data that no leader can be elected;
 * otherwise undefined. `directoriesOf` returns the data directories that a node reported in the handshakes of its open
 * connections.
 */
export function lostMajority(
  membership: Membership | undefined,
  directoriesOf: (node: string) => readonly PeerDirectory[],
): string | undefined {
  const isLost = ({ id, incarnation }: Member) => {
    const directories = directoriesOf(id)
    return directories.length > 0 && directories.every((each) => each.incarnation !== incarnation)
  }
  // During a change of voters, an election needs a majority of both the new and the outgoing voters.
  for (const voters of [membership?.voters ?? [], membership?.votersOutgoing ?? []]) {
    const lost = voters.filter(isLost).map(({ id }) => id)
    if (lost.length === 0 || 2 * lost.length < voters.length) continue
    return (
      `${LOST_MAJORITY}: ${lost.join(', ')} came back with an empty or another data directory, and the other voters ` +
      "are no majority. Mount the volumes; if their data is lost, stop this node, run 'meshmq backup FILE --data DIR' on its " +
      'directory, and restore that backup'
    )
  }
  return undefined
}

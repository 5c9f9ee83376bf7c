/** The ids of the client's current session and attachment, as the node's last welcome frame gave them. */
import { ClusterTime } from './cluster-time.ts'

/** The id of the cluster's only Raft group. It is part of log frames, message ids and confirms. */
export const GROUP = 0

export class SessionIdentity {
  /** The number of the session; 0 if there is none. */
  session = 0
  /**
   * The number of the session's current attachment to a node. Each log frame carries it, so that the cluster can
   * recognize frames from an earlier attachment.
   */
  epoch = 0
  /**
   * Counts the connections that were opened for the session. Each hello carries it, so that the cluster can tell a
   * newer connection from an older one.
   */
  connection = 0

  /**
   * The prefix of message ids: the cluster's label, if it has one, and the id of the Raft group. It never changes
   * during a session, so a redelivered message keeps its id, whichever node delivers it.
   */
  idPrefix = `${GROUP}-`

  readonly clusterTime = new ClusterTime()

  messageId(sequence: number, session = this.session): string {
    return `${this.idPrefix}${session}-${sequence}`
  }

  /** `cluster` is the label with which message ids begin. */
  attached(session: number, epoch: number, cluster: string | undefined): void {
    // A cluster that release 0.1.0 bootstrapped has no label, and the prefix of message ids then stays as it is.
    if (session !== this.session && typeof cluster === 'string') this.idPrefix = `${cluster}-${GROUP}-`
    this.session = session
    this.epoch = epoch
  }

  forget(): void {
    this.session = 0
    this.epoch = 0
    this.connection = 0
  }
}

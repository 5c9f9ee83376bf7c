/** The ids of the client's current session and attachment, from the last welcome. */

/** The only Raft group of the cluster. Log frames, ids and confirms name it. */
export const GROUP = 0

export class SessionIdentity {
  /** The number of the session; 0 if there is none. */
  session = 0
  /** The epoch of the attachment. Log frames name it. */
  epoch = 0
  /** The number of the last connection that was opened for the session. It rises with each. */
  connection = 0

  /**
   * The prefix of message ids: the label of the cluster, if it has one, and the group. It never changes during a
   * session, so a redelivered message keeps its id, whichever node delivers it.
   */
  idPrefix = `${GROUP}-`

  /** The id of a message. By default it is one that this session published. */
  messageId(sequence: number, session = this.session): string {
    return `${this.idPrefix}${session}-${sequence}`
  }

  /** Records the fields of a welcome. `cluster` is the cluster's label. */
  attached(session: number, epoch: number, cluster: string | undefined): void {
    // Nodes of release 0.1.0 send no label. The client then keeps its prefix.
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

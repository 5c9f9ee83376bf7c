/** The session and the attachment that this client has at the moment, as the last welcome named them. */

/** The only Raft group of the cluster. Log frames, ids and confirms name it. */
export const GROUP = 0

export class Identity {
  /** The number of the session; 0 if there is none. */
  session = 0
  /** The epoch of the attachment. Log frames name it. */
  epoch = 0
  /** The number of the last connection that was opened for the session. It rises with each. */
  connection = 0

  /**
   * The prefix of message ids: the label of the cluster, if it has one, and the group. It never changes during a
   * session. So a message that is delivered again keeps its id, whichever node delivers it.
   */
  idPrefix = `${GROUP}-`

  /** The id of a message that this session published, or another one. */
  messageId(sequence: number, session = this.session): string {
    return `${this.idPrefix}${session}-${sequence}`
  }

  /** A welcome has arrived. `cluster` is the label that it names. */
  attached(session: number, epoch: number, cluster: string | undefined): void {
    // Nodes of release dd7a707 name no label. The client then keeps the prefix that it has.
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

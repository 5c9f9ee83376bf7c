/**
 * Collects what the Raft core asks its driver to do next (the next `Ready`): messages to send, results of reads, and
 * entries to load from disk. The outbox decides which messages wait for a sync. It sends nothing itself.
 */
import type { Message } from '../base/message.ts'
import type { InstallOffer } from '../base/ports.ts'
import type { LoadRequest, ReadResult } from '../base/ready.ts'

/** A Raft message without sender, receiver and term, which `RaftState.send` adds. */
export type MessageBody = Unaddressed<Message>
type Unaddressed<M> = M extends Message ? Omit<M, 'from' | 'to' | 'fromIncarnation' | 'toIncarnation' | 'term'> : never

/**
 * Whether a message must wait until this node's disk is synced (trap 1).
 *
 * Votes, vote requests and append responses describe the state on disk. Rejections wait too, since they carry a term. A
 * vote request carries the end of the candidate's log: if the candidate lost that end in a crash, it could otherwise
 * use votes that were granted to the longer log. No other message depends on the disk, not even a pre-vote request. A
 * heartbeat response, for example, means only that its sender knew of no later term.
 */
function needsSync(message: Message): boolean {
  if (message.type === 'voteRequest') return !message.pre
  return message.type === 'voteResponse' || message.type === 'appendResponse'
}

export class Outbox {
  messages: Message[] = []
  messagesAfterSync: Message[] = []
  reads: ReadResult[] = []
  loads: LoadRequest[] = []
  install: InstallOffer | undefined
  trusted = 0
  dataLoss: string | undefined

  get isEmpty(): boolean {
    return (
      this.messages.length === 0 &&
      this.messagesAfterSync.length === 0 &&
      this.reads.length === 0 &&
      this.loads.length === 0 &&
      this.install === undefined &&
      this.trusted === 0 &&
      this.dataLoss === undefined
    )
  }

  post(message: Message): void {
    if (needsSync(message)) this.messagesAfterSync.push(message)
    else this.messages.push(message)
  }
}

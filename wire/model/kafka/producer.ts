/** The state of Kafka producers and their transactions, as the Kafka adapter reads it from the state machine. */

/** A transactional id, with its open or its last transaction. */
export interface TransactionInfo {
  readonly name: string
  readonly user: string
  readonly producer: number
  readonly epoch: number
  readonly timeoutMs: number
  readonly state: 'none' | 'open' | 'committed' | 'aborted'
  /** The wall-clock time at which the open transaction began. */
  readonly startedMs: number | undefined
}

export interface TransactionDetails extends TransactionInfo {
  readonly partitions: readonly (readonly [stream: string, partition: number])[]
}

export interface PartitionProducer {
  readonly stream: string
  readonly partition: number
  readonly producer: number
  readonly epoch: number
  /** The sequence number of the last record in this epoch, or -1. */
  readonly lastSequence: number
  /** The wall-clock time at which the last batch was stored. */
  readonly lastWallMs: number
  readonly openOffset: number | undefined
}

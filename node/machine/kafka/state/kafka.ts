/** The part of the machine's state that only Kafka's rules know. */
import { type State, timerFor } from '../../state/state.ts'
import { type KafkaGroup, KafkaGroups } from './groups.ts'
import { Producers } from './producers.ts'

export class KafkaState {
  readonly consumerGroups = new KafkaGroups()
  readonly producers = new Producers()
  readonly producerExpiry = timerFor({ type: 'producerExpiry' }, 0)
  /** Fires while messages of committed transactions still wait to be routed to queues and other streams. */
  readonly committedRelease = timerFor({ type: 'committedRelease' }, 0)
}

export function kafkaOf({ protocols }: State): KafkaState {
  return protocols.kafka as KafkaState
}

export function groupNamed(state: State, name: string): KafkaGroup | undefined {
  return kafkaOf(state).consumerGroups.byName.get(name)
}

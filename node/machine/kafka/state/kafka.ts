/** The part of the machine's state that only Kafka's rules know. */
import type { State } from '../../state/state.ts'
import type { KafkaGroup } from './groups.ts'

export function kafkaOf(
  state: State,
): Pick<State, 'consumerGroups' | 'producers' | 'producerExpiry' | 'committedRelease'> {
  return state
}

export function groupNamed(state: State, name: string): KafkaGroup | undefined {
  return kafkaOf(state).consumerGroups.byName.get(name)
}

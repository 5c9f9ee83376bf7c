/** Read-only access to Kafka's producers and their transactions. */
import { clusterLimit } from '../base/cluster-limits.ts'
import { describeTransaction, hasWritten, kafkaOf, partitionProducers, transactionsOf } from '../protocols.ts'
import { View } from './view.ts'

export class ProducersView extends View {
  readonly transactions = this.query(transactionsOf)
  readonly transaction = this.query(describeTransaction)
  readonly ofPartitions = this.query(partitionProducers)
  readonly hasWritten = this.query(hasWritten)
  readonly hasTransactionalIds = this.query((state) => kafkaOf(state).producers.byName.size > 0)
  readonly timeoutMsMax = this.query((state) => clusterLimit(state, 'transactionMs'))
}

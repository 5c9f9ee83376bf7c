/** What AMQP's clients may not remove, in the reference model. */
import type { ModelQueue, ModelSession, ModelState, ModelStream } from './state.ts'

/** Of the protocols that spare what they have not used, only AMQP has sessions in the random logs. */
export function isSpared(model: ModelState, { protocol }: ModelSession, target: ModelQueue | ModelStream): boolean {
  if (model.machineVersion < 10 || protocol !== 'amqp' || target.usedBy?.has(protocol)) return false
  return 'settings' in target ? !target.settings.amqp && target.owner === undefined : !target.amqp
}

export function isOfAmqp(model: ModelState, { protocol }: ModelSession): boolean {
  return model.machineVersion >= 10 && protocol === 'amqp'
}

/** Whether an AMQP client names an exchange to which other protocols bind too. */
export function isSharedSource(model: ModelState, session: ModelSession, exchange: string): boolean {
  return (
    isOfAmqp(model, session) &&
    (exchange === 'amq.topic' || model.exchanges.find(({ name }) => name === exchange)?.protocol !== undefined)
  )
}

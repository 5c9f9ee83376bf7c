/** The commands that set and remove policies, in the reference model. */

import { isDeepStrictEqual } from 'node:util'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { has, isPolicymakerOf } from './permissions.ts'
import { type ModelPolicy, policiesOfQueue, retentionWithPolicies } from './policies.ts'
import { wouldDelete } from './protected-messages.ts'
import { afterChangedSettings, type CommandResult } from './queues.ts'
import { ANY_TEXT, type ModelSession, type ModelState } from './state.ts'
import { retain } from './streams.ts'

type PolicyCommand = Extract<ControlCommand, { readonly policy: string }>

const rejected = (code: CommandResult['code']): CommandResult => ({ code, message: ANY_TEXT })

export function applyPolicyCommand(model: ModelState, session: ModelSession, command: PolicyCommand) {
  const { policy, virtualHost = '/', operator = false } = command
  if (model.machineVersion < 6) return { code: 'Validation', message: 'no such command' } as const
  const isPolicymaker = !operator && isPolicymakerOf(model, session, virtualHost)
  if (!isPolicymaker && !has(model, session, operator ? 'admin' : 'manage')) return rejected('Forbidden')
  const keys = command.type === 'setPolicy' ? Object.keys(command.definition) : []
  const forwards = keys.some((key) => /exchange|routing-key/.test(key))
  if (keys.includes('unknown') || (operator && forwards)) return rejected('Validation')
  if (virtualHost !== '/' && !model.virtualHosts.includes(virtualHost)) return rejected('NotFound')
  const known = model.policies.find(
    (each) => each.policy === policy && each.virtualHost === virtualHost && each.operator === operator,
  )
  const others = model.policies.filter((each) => each !== known)
  if (command.type === 'removePolicy') {
    return known === undefined ? rejected('NotFound') : replacePolicies(model, others)
  }
  const names = virtualHost === '/' ? '#' : `${virtualHost}.*.#`
  const mayForward = (['read', 'write', 'publish'] as const).every((permission) =>
    has(model, session, permission, names),
  )
  if (forwards && !mayForward && !has(model, session, 'admin')) return rejected('Forbidden')
  const { pattern, definition, applyTo = 'all', priority = 0, amqpOnly = model.machineVersion >= 10 } = command
  if (pattern === '(') return rejected('Validation')
  const isByOperator = forwards && !has(model, session, 'admin')
  const added: ModelPolicy = {
    policy,
    virtualHost,
    operator,
    pattern,
    definition,
    applyTo,
    priority,
    amqpOnly,
    isByOperator,
    isCap: model.machineVersion >= 7 && operator && keys.some((key) => /^max-(age|length-bytes)$/.test(key)),
  }
  if (isDeepStrictEqual(known, added)) return undefined
  return replacePolicies(model, [...others, added])
}

function replacePolicies(model: ModelState, policies: ModelPolicy[]): CommandResult | undefined {
  if (wouldDelete(model, model, { policies })) return rejected('Forbidden')
  followingPolicies(model, () => Object.assign(model, { policies }))
  return undefined
}

/** At the upgrade to version 10, the policies leave the objects of other protocols, and no stream loses a message. */
export function restrictPolicies(model: ModelState): void {
  for (const stream of model.streams.filter(({ amqp }) => !amqp)) {
    const effective = retentionWithPolicies(model, stream)
    const limits = Object.entries(stream.retention) as [keyof typeof effective, number][]
    stream.retention = Object.fromEntries(limits.map(([name, own]) => [name, Math.max(own, effective[name] ?? own)]))
  }
  const policies = model.policies.map((each) => (each.amqpOnly ? each : { ...each, amqpOnly: true }))
  followingPolicies(model, () => Object.assign(model, { policies }))
}

/** Makes a change, and applies the settings of the queues and streams that have other policies afterwards. */
export function followingPolicies<T>(model: ModelState, change: () => T): T {
  const before = new Map(model.queues.map((queue) => [queue, policiesOfQueue(model, queue)]))
  const retentions = model.streams.map((stream) => retentionWithPolicies(model, stream))
  const result = change()
  for (const [i, stream] of model.streams.entries()) {
    if (!isDeepStrictEqual(retentionWithPolicies(model, stream), retentions[i])) retain(model, stream, 0)
  }
  const changed = model.queues.filter((queue) =>
    policiesOfQueue(model, queue).some((each, i) => each !== before.get(queue)![i]),
  )
  if (changed.length > 0) afterChangedSettings(model, changed)
  return result
}

/** Policies in random logs. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { type PolicyDefinition, policyTargets } from '../../../wire/model/policies/policy.ts'
import { type Chooser, type Rows, withoutUndefined } from './draws.ts'

const NAMES = ['p', 'q', 'r']
const PATTERNS = ['', '.*', '.*', '^a$', '^b\\.', 'c$', '^(?!b)', '^[d-z]', '^(x|y|s)', '(']

/** A pattern that matches every name, and takes most of an entry's budget for a name of `slowName`. */
export const SLOW_PATTERN = '(.*){250}'

export function slowName(number: number): string {
  return `${number}`.padEnd(240, 'n')
}

export const policyRows: Rows<Extract<ControlCommand, { readonly policy: string }>> = {
  setPolicy: ({ random, model }) => {
    const operator = random.maybe(0.25, true)
    return {
      policy: random.pick(NAMES),
      virtualHost: random.maybe(0.3, '/', 'z', ...model.virtualHosts, ...model.virtualHosts),
      operator,
      pattern: random.pick(PATTERNS),
      definition: drawDefinition(random, operator ? 0.03 : 1),
      applyTo: random.maybe(0.3, ...policyTargets),
      priority: random.maybe(0.5, -1, 1, 2),
      amqpOnly: random.maybe(0.9, true, false, false, false, false, false),
    }
  },
  removePolicy: ({ random, model }) => {
    const { policy = 'p', virtualHost, operator } = random.maybe(0.9, ...model.policies) ?? {}
    return { policy, virtualHost, operator }
  },
}

/** A policy for the opening of a log, which later queues, streams and exchanges get. */
export function firstPolicy(random: Chooser): ControlCommand {
  return {
    type: 'setPolicy',
    policy: 'p',
    pattern: random.oneOf('', '^a$', '^[d-z]'),
    definition: drawDefinition(random, 1),
  }
}

/** `forwarding` scales the chance of the keys that forward messages. */
function drawDefinition(random: Chooser, forwarding: number): PolicyDefinition {
  const ofStreams = { 'max-age': random.maybe(0.6, '1s', '2s'), 'max-length-bytes': random.maybe(0.6, 0, 40, 2000) }
  const ofQueues = {
    'message-ttl': random.maybe(0.25, 0, 60, 400),
    expires: random.maybe(0.1, 300, 2000),
    'max-length': random.maybe(0.3, 0, 2, 5),
    'max-length-bytes': random.maybe(0.1, 40, 2000),
    overflow: random.maybe(0.3, 'drop-head', 'reject-publish', 'reject-publish-dlx'),
    'delivery-limit': random.maybe(0.1, -1, 0, 2),
    'dead-letter-exchange': random.maybe(0.4 * forwarding, '', 'x', 'y', 'amq.topic'),
    'dead-letter-routing-key': random.maybe(0.3 * forwarding, 'a', 'c', 'x.y'),
    unknown: random.maybe(0.02, 1),
  }
  const alternate = random.maybe(0.25 * forwarding, 'x', 'y', 'amq.topic')
  return withoutUndefined({ ...(random.chance(0.2) ? ofStreams : ofQueues), 'alternate-exchange': alternate })
}

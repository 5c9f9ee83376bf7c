/**
 * Checks the attributes of queues and topics that promise a protection: a policy's denials, and encryption. meshmq
 * evaluates no policy and encrypts nothing, so it accepts such an attribute only if the promise holds for another reason.
 */
import { isObject, parseJson } from '../../../../wire/guards.ts'
import type { Call } from '../operation.ts'

/** Whether the attribute says that messages are encrypted on disk, although the operator has not stated that. */
export function isFalseEncryption({ host }: Call, name: string, value: string | number | undefined): boolean {
  if (host.options.encryptedVolumes) return false
  return name === 'KmsMasterKeyId' ? Boolean(value) : name === 'SqsManagedSseEnabled' && /^true$/i.test(`${value}`)
}

/** Returns why one of the attributes cannot be accepted, if its promise would not hold. */
export function safeguardProblem(call: Call, attributes: Iterable<readonly [string, string]>): string | undefined {
  for (const [name, value] of attributes) {
    if (isFalseEncryption(call, name, value)) {
      const remedy = 'or encrypt the volumes of all nodes and state that with the node option sqs.encryptedVolumes'
      return `meshmq does not encrypt messages. Remove the attribute ${name}, ${remedy}.`
    }
    const denials = name === 'Policy' ? denialsIn(value) : []
    if (!denials.every(deniesOnlyPlainHttp)) {
      return "meshmq does not enforce a Deny in the attribute Policy. Remove the statement, and use 'meshmq user deny'."
    }
    if (denials.length > 0 && call.host.config.tls === undefined) {
      return 'The attribute Policy denies plain HTTP, which this port accepts. Turn on TLS, or remove the statement.'
    }
  }
  return undefined
}

function denialsIn(policy: string): Readonly<Record<string, unknown>>[] {
  const statements: unknown[] = [Object(parseJson(policy)).Statement].flat()
  return statements.filter(isObject).filter(({ Effect }) => typeof Effect === 'string' && /^deny$/i.test(Effect))
}

/** All conditions of a statement must hold, so further ones only narrow the denial. */
function deniesOnlyPlainHttp({ Condition }: Readonly<Record<string, unknown>>): boolean {
  const { Bool, BoolIfExists } = Object(Condition)
  return Object.entries({ ...BoolIfExists, ...Bool }).some(
    ([key, values]) =>
      key.toLowerCase() === 'aws:securetransport' &&
      [values].flat().every((each) => each === false || each === 'false'),
  )
}

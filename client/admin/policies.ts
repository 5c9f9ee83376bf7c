/** The calls of `client.admin` for RabbitMQ's policies. */
import { rejectProblem } from '../../wire/model/name-checks.ts'
import {
  type ListedPolicy,
  listedPolicyOf,
  POLICIES_VERSION,
  POLICY_FIELDS,
  type Policy,
  type PolicyName,
  policyNameProblem,
  policyProblem,
} from '../../wire/model/policies/policy.ts'
import { defined, rejectUnknown, type Settings } from '../base/options.ts'
import type { Session } from '../session.ts'

export class Policies {
  readonly #session: Session
  readonly #timeoutMs: number

  constructor(session: Session, { publishTimeoutMs }: Settings) {
    this.#session = session
    this.#timeoutMs = publishTimeoutMs
  }

  async list(signal: AbortSignal | undefined): Promise<ListedPolicy[]> {
    await this.#untilSupported(signal)
    return await this.#session.requests.query('policies', { consistent: true }, { signal })
  }

  async set(policy: Policy, signal: AbortSignal | undefined): Promise<void> {
    rejectUnknown('setPolicy', policy, POLICY_FIELDS)
    rejectProblem(policyProblem(policy ?? {}))
    const leftMs = await this.#untilSupported(signal)
    await this.#session.publisher.command({ type: 'setPolicy', ...listedPolicyOf(policy) }, leftMs, undefined, signal)
  }

  async remove(name: PolicyName, signal: AbortSignal | undefined): Promise<void> {
    rejectUnknown('removePolicy', name, POLICY_FIELDS)
    rejectProblem(policyNameProblem(name ?? {}))
    const { policy, virtualHost, operator } = name
    const leftMs = await this.#untilSupported(signal)
    const command = { type: 'removePolicy', policy, ...defined({ virtualHost, operator }) } as const
    await this.#session.publisher.command(command, leftMs, undefined, signal)
  }

  #untilSupported(signal: AbortSignal | undefined): Promise<number> {
    return this.#session.machineVersion.until(POLICIES_VERSION, 'policies', this.#timeoutMs, signal)
  }
}

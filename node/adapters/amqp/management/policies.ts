/** The routes below `/api/policies` and `/api/operator-policies`. */
import { MeshError } from '../../../../wire/errors.ts'
import { listedPolicyOf, type Policy } from '../../../../wire/model/policies/policy.ts'
import { policySchema } from '../definitions/file.ts'
import { policyOf } from '../definitions/policies.ts'
import { bodyOf, type Call, hostNamed, list, NO_CONTENT, one, type Reply, stored } from './call.ts'

export function policyRoutes(operator: boolean) {
  const find = async (call: Call, vhost?: string, name?: string): Promise<Policy[]> => {
    if (vhost !== undefined) hostNamed(call, vhost)
    return (await call.client.admin.policies()).filter(
      (each) =>
        each.operator === operator &&
        each.virtualHost === (vhost ?? each.virtualHost) &&
        each.policy === (name ?? each.policy),
    )
  }
  return {
    list: async (call: Call, vhost?: string) => list((await find(call, vhost)).map(policyRow)),
    show: async (call: Call, vhost: string, name: string) => one((await find(call, vhost, name)).map(policyRow)[0]),
    async put(call: Call, vhost: string, name: string): Promise<Reply> {
      const given = bodyOf(call, policySchema, { name, vhost })
      if (Object.keys(given.definition).length === 0) throw new MeshError('Validation', 'no policy provided')
      // Ignore Forbidden from this lookup, so that `setPolicy` is still sent and its rejection is audited.
      const [previous] = await find(call, vhost, name).catch((error: unknown) => {
        if (error instanceof MeshError && error.code === 'Forbidden') return []
        throw error
      })
      const policy = policyOf(given, operator)
      // Keep the existing policy's `amqpOnly` flag, since a request in RabbitMQ's format cannot specify it.
      await call.client.admin.setPolicy({ ...policy, amqpOnly: previous?.amqpOnly })
      return stored(previous !== undefined)
    },
    async delete(call: Call, vhost: string, name: string): Promise<Reply> {
      await call.client.admin.removePolicy({ policy: name, virtualHost: vhost, operator })
      return NO_CONTENT
    },
  }
}

export function policyRow(fields: Policy) {
  const { virtualHost: vhost, policy: name, pattern, applyTo, definition, priority } = listedPolicyOf(fields)
  return { vhost, name, pattern, 'apply-to': applyTo, definition, priority }
}

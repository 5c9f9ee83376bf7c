/** `meshmq policy`: sets, lists and removes RabbitMQ's policies. */

import { type Command, InvalidArgumentError, Option } from 'commander'
import type { PolicyDefinition, PolicyStats, PolicyTarget } from '../../../client/index.ts'
import { parseJson } from '../../../wire/guards.ts'
import { policyTargets, policyText } from '../../../wire/model/policies/policy.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { example, printJson, printTable } from '../io/output.ts'

interface Flags extends SessionOptions {
  readonly vhost?: string
  readonly operator?: boolean
  readonly priority?: number
  readonly applyTo?: PolicyTarget
  readonly allProtocols?: boolean
  readonly json?: boolean
}

export function addPolicyCommands(program: Command): void {
  const policy = program.command('policy').description("set, list and remove RabbitMQ's policies")
  const named = (name: string, description: string) =>
    policy
      .command(name)
      .description(description)
      .argument('<name>', 'name of the policy')
      .option('--vhost <name>', 'its virtual host (default: /)')
      .option('--operator', 'an operator policy, whose limits apply beside those of the ordinary policy')
  const set = named('set', 'give settings to the queues, streams and exchanges that match, now or later')
    .argument('<pattern>', 'regular expression for their names')
    .argument('<definition>', "the settings as JSON, with RabbitMQ's keys", parseDefinition)
    .option('--priority <number>', 'of the matching policies, only the highest applies (default: 0)', Number)
    .addOption(new Option('--apply-to <kind>', 'what it applies to (default: all)').choices(policyTargets))
    .option('--all-protocols', 'also match the queues and streams that other protocols than AMQP have created')
    .addOption(new Option('--amqp-only', 'skip those (the default)').conflicts('allProtocols'))
    .addHelpText('after', example(`meshmq policy set keep '^orders\\.' '{"dead-letter-exchange":"leftovers"}'`))
  addSessionOptions(set).action((name: string, pattern: string, definition: PolicyDefinition, options: Flags) => {
    const { vhost: virtualHost, operator, priority, applyTo } = options
    const amqpOnly = !options.allProtocols
    const fields = { policy: name, virtualHost, operator, pattern, definition, priority, applyTo, amqpOnly }
    return withClient(options, (client) => client.admin.setPolicy(fields))
  })
  const list = policy
    .command('ls')
    .alias('list')
    .description('list the policies of all virtual hosts')
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq policy ls'))
  addSessionOptions(list).action(listPolicies)
  const remove = named('rm', 'remove a policy').alias('remove').addHelpText('after', example('meshmq policy rm keep'))
  addSessionOptions(remove).action((name: string, options: Flags) =>
    withClient(options, (client) =>
      client.admin.removePolicy({ policy: name, virtualHost: options.vhost, operator: options.operator }),
    ),
  )
}

export function policyRows({ policy, operatorPolicy }: Partial<PolicyStats> = {}): string[][] {
  return Object.entries({ policy, operatorPolicy }).filter((row): row is [string, string] => row[1] !== undefined)
}

export function policyNote(policies: PolicyStats | undefined, setting: string): string {
  const text = policyText(policies, setting)
  return text === undefined ? '' : ` (${text})`
}

async function listPolicies(options: Flags): Promise<void> {
  const policies = await withClient(options, (client) => client.admin.policies())
  if (options.json) return printJson(policies)
  const rows = policies.map(({ virtualHost, policy, operator, pattern, applyTo, amqpOnly, priority, definition }) => [
    virtualHost,
    policy,
    operator ? 'operator' : 'ordinary',
    pattern.replace(/\p{Control}/gu, encodeURIComponent),
    amqpOnly ? applyTo : `${applyTo},all-protocols`,
    priority,
    JSON.stringify(definition),
  ])
  await printTable(['VHOST', 'POLICY', 'KIND', 'PATTERN', 'APPLIES-TO', 'PRIORITY', 'DEFINITION'], rows)
}

function parseDefinition(text: string): unknown {
  const definition = parseJson(text)
  if (definition === undefined) throw new InvalidArgumentError(`It must be JSON, such as '{"max-length":1000}'.`)
  return definition
}

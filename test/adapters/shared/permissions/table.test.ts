/** Runs each row of the table of calls in docs/reference/permissions-by-call.md, with its permissions and without each of them. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { handlers } from '../../../../node/adapters/kafka/handlers.ts'
import { commands } from '../../../../node/adapters/redis/handlers.ts'
import { services } from '../../../../node/adapters/sqs/handlers.ts'
import {
  finePermissions,
  patternPermissions,
  plainPermissions,
  type UserRights,
} from '../../../../wire/model/permissions/types.ts'
import { queuedRedisCalls } from './redis-calls.ts'
import { type Calls, type Names, namesOf, startScene, stateOf, WITHOUT_TEXT } from './scene.ts'
import { protocols, type Requirement, rows } from './table.ts'

const callsOf = (protocol: string) => rows.filter((row) => row.protocol === protocol).map(({ call }) => call)

describe('the table', () => {
  it('has exactly the calls that this test makes', () => {
    const made = Object.entries(protocols).flatMap(([protocol, calls]) =>
      Object.keys(calls).map((call) => `${protocol} ${call}`),
    )
    expect(rows.map(({ protocol, call }) => `${protocol} ${call}`).sort()).toEqual(made.sort())
  })

  it('has every request that the adapters support', () => {
    const supported = (service: 'sqs' | 'sns') =>
      Object.entries(services[service].operations).flatMap(([name, { input }]) =>
        Object.keys(input).length > 0 ? name : [],
      )
    const all = {
      Kafka: Object.keys(handlers),
      SQS: supported('sqs'),
      SNS: supported('sns'),
      Redis: [...commands].flatMap(([name, { keys, flags }]) => (keys || flags?.includes('movablekeys') ? name : [])),
    }
    for (const [protocol, names] of Object.entries(all)) {
      const documented = callsOf(protocol).map((call) => call.split(' ')[0])
      expect(names.filter((name) => !documented.includes(name))).toEqual([])
    }
  })
})

let scene: Awaited<ReturnType<typeof startScene>>
let runs = 0
beforeAll(async () => {
  scene = await startScene()
})
afterAll(() => scene.close())

type Grant = readonly [permission: string, role: Requirement['role']]

/** Replaces all permissions of the user. */
function grant(grants: readonly Grant[], names: Names): Promise<void> {
  const rights: Record<string, unknown> = {}
  for (const name of Object.keys(plainPermissions)) rights[name] = grants.some(([permission]) => permission === name)
  for (const name of Object.keys(patternPermissions)) {
    rights[name] = grants.flatMap(([permission, role]) =>
      permission !== name ? [] : role === 'some' ? 'another' : names[role],
    )
  }
  return scene.root.raw.command({ type: 'setUser', user: 'ann', rights: rights as UserRights }).then(() => {})
}

/** All permissions with patterns for all names, except for those that meet the requirement. */
function allBut({ permissions, role }: Requirement, others: readonly Requirement[]): Grant[] {
  const all: Grant[] = [
    ...(['object', 'source', 'target', 'group'] as const).flatMap((each) =>
      finePermissions.map((name): Grant => [name, each]),
    ),
    ...['publish', 'subscribe', 'respond'].map((name): Grant => [name, 'topic']),
    ...others.map((each): Grant => [each.permissions[0]!, each.role]),
  ]
  return all.filter(([name, each]) => !permissions.includes(name) || (role !== 'some' && each !== role))
}

async function check([setups, run]: Calls[string], requirements: readonly Requirement[]): Promise<void> {
  const { root, user } = scene
  const prepare = async () => {
    const names = namesOf(`n${++runs}x`)
    for (const setup of setups) await setup(root, names)
    return names
  }
  const errorOf = (names: Names) =>
    run(user, names, root).then(
      () => 'allowed',
      (error: Error) => error.message.replaceAll(names.object, 'NAME'),
    )
  let names = await prepare()
  const before = await stateOf(root, names)
  for (const requirement of requirements) {
    await grant(allBut(requirement, requirements), names)
    // `write` for a stream includes `publish` for its name, and the error must not reveal that the name is a stream's.
    const named = requirement.permissions.flatMap((each) => (each === 'write' ? [each, 'publish'] : each))
    expect(await errorOf(names), `without ${requirement.permissions} for ${requirement.role}`).toMatch(
      new RegExp(`lacks the (right|permission) [^:]*'(${named.join('|')})'|${WITHOUT_TEXT}`),
    )
  }
  if (requirements.length > 0 && setups.length > 0) {
    await grant([], names)
    const error = await errorOf(names)
    expect(error, 'without any permission').toMatch(new RegExp(`lacks the (right|permission)|${WITHOUT_TEXT}`))
    expect(await errorOf(namesOf(`missing${runs}x`)), 'for missing objects').toBe(error)
  }
  expect(await stateOf(root, names)).toBe(before)
  const alternatives = Math.max(1, ...requirements.map(({ permissions }) => permissions.length))
  for (let i = 0; i < alternatives; i++) {
    if (i > 0) names = await prepare()
    const grants = requirements.map(({ permissions, role }): Grant => [permissions[i % permissions.length]!, role])
    await grant(grants, names)
    expect(await errorOf(names), `with ${grants.join('; ')}`).toBe('allowed')
  }
}

it.each(rows)('$protocol: $call needs $needs', ({ protocol, call, requirements }) =>
  check(protocols[protocol]![call]!, requirements),
)

it.each(rows.filter(({ protocol, call }) => protocol === 'Redis' && call in queuedRedisCalls))(
  'Redis: $call needs $needs after MULTI too',
  ({ call, requirements }) => check(queuedRedisCalls[call]!, requirements),
)

/**
 * The users' trust rules. Each client has a certificate. In a run with users, all clients of production log in by it,
 * and the operator adds and drops rules between the procedures. A copy must have the rules of its time.
 */
import { isDeepStrictEqual } from 'node:util'
import type { MeshError } from '../../../client/index.ts'
import { Violation } from '../../simulation/violation.ts'
import { SUCCEEDS } from './simulation.ts'
import { OPERATOR, type Site, type Trust } from './site.ts'
import type { World } from './world.ts'

const RULES_STAY = 'a cluster has the trust rules that were confirmed'
const LOGINS = 'exactly the trusted identities log in'

const USERS = ['billing', 'shop']
const certificates = {
  ann: { cn: 'ann', dns: ['shop.example'] },
  bob: { cn: 'bob', dns: ['pay.example', 'shop.example'] },
}
type Person = keyof typeof certificates
const PEOPLE = Object.keys(certificates) as Person[]
/** Whom each rule admits. */
const admitted: Record<string, readonly Person[]> = {
  'certificate:cn=ann': ['ann'],
  'certificate:dns=pay.example': ['bob'],
  'certificate:dns=shop.example': ['ann', 'bob'],
  'certificate:dns=shop.example&cn=bob': ['bob'],
  'certificate:cn=ann&dns=pay.example': [],
  'corp:cn=ann': [],
}

/** The first user ends the anonymous connections, so the operator connects again. */
export async function addOperator(world: World, site: Site): Promise<void> {
  const rule = `certificate:cn=${OPERATOR}`
  site.trust = { [OPERATOR]: [rule] }
  await world.until(SUCCEEDS, async () => {
    await site.client.close()
    site.client = await site.connect(site.process())
    if ((await site.client.admin.users()).length > 0) return false
    // The first user needs a credential that the node knows, and simulated nodes have no TLS options.
    const tokens = { unused: 'a-token-of-the-operator' }
    const rights = { admin: true, manage: true, observe: true, publish: ['#'], subscribe: ['#'], queues: ['#'] }
    await site.client.admin.setUser(OPERATOR, { tokens, trust: { [rule]: true }, rights })
    return 'the session has no user'
  })
}

/** Changes the rules of a user, or removes the user. A connection must end if its identity is no longer trusted. */
export async function changeTrust(world: World, site: Site): Promise<void> {
  if (site.trust === undefined) return
  const random = world.trustRandom
  const [user, person] = [random.pick(USERS), random.pick(PEOPLE)]
  const { [user]: before, ...others } = site.trust
  const client = await logIn(world, site, person, user, site.nodes)
  const { admin } = site.client
  if (before !== undefined && random.chance(0.15)) {
    world.note('removedUsers', user)
    await world.retry(SUCCEEDS, async () => {
      if ((await admin.users()).some((each) => each.user === user)) await admin.removeUser(user)
    })
    site.trust = others
  } else {
    const drawn = () => [random.pick(Object.keys(admitted)), true] as const
    const dropped = (before ?? []).filter(() => random.chance(0.5)).map((rule) => [rule, null] as const)
    const trust = Object.fromEntries([drawn(), drawn(), ...dropped])
    world.note(dropped.length > 0 ? 'droppedRules' : 'addedRules', `${user} ${JSON.stringify(trust)}`)
    await world.retry(SUCCEEDS, () => admin.setUser(user, { trust }))
    const rules = new Set([...(before ?? []), ...Object.keys(trust)])
    site.trust = { ...others, [user]: [...rules].filter((rule) => trust[rule] !== null).sort() }
  }
  if (client === undefined) return
  const mustEnd = !usersOf(site.trust, person).includes(user)
  if (mustEnd) world.note('revokedLogins', person)
  await world.until('a connection lasts as long as its identity is trusted', async () => {
    const result = await world.attempt(() => client.usage())
    // The client connects again, and another user may trust it.
    const isLoggedIn = !(result instanceof Error) && result.user === user
    return isLoggedIn === mustEnd && `${person} as ${user}: ${result instanceof Error ? result.message : 'logged in'}`
  })
  await world.attempt(() => client.close())
}

/** Compares the listed rules with the confirmed ones, and tries a login at each node. */
export async function checkTrust(world: World, site: Site): Promise<void> {
  if (site.trust === undefined) return
  await site.caughtUp()
  await world.until(RULES_STAY, async () => {
    const users = await site.client.admin.users()
    const listed = Object.fromEntries(users.map(({ user, trust = [] }) => [user, [...trust].sort()]))
    return !isDeepStrictEqual(listed, site.trust) && `${site.name} has ${JSON.stringify(listed)}`
  })
  for (const node of site.nodes) {
    const client = await logIn(world, site, world.noise.pick(PEOPLE), world.noise.pick(USERS), [node])
    await world.attempt(async () => client?.close())
  }
}

function usersOf(trust: Trust, person: Person): string[] {
  return USERS.filter((user) => trust[user]?.some((rule) => admitted[rule]!.includes(person)))
}

/** Resolves with the client if it has logged in as this user. The name counts only if several users trust the person. */
async function logIn(world: World, site: Site, person: Person, user: string, nodes: Site['nodes']) {
  const users = usersOf(site.trust!, person)
  const expected = users.length === 1 ? users[0] : users.find((each) => each === user)
  await site.caughtUp()
  return world.retry(SUCCEEDS, async () => {
    const client = await site
      .process(certificates[person])
      .connect({ servers: nodes.map(({ id }) => id), user })
      .catch((error: MeshError) => (error.code === 'Unauthorized' ? undefined : Promise.reject(error)))
    const found = (await client?.usage())?.user
    if (found !== expected) throw new Violation(LOGINS, `${person} is ${found}, and not ${expected}, at ${site.name}`)
    world.note(client === undefined ? 'refusedLogins' : 'trustedLogins', person)
    if (found === user) return client
    await client?.close()
    return undefined
  })
}

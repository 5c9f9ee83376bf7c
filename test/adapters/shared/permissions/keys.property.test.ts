/** A pattern `#key:STREAM/PATTERN` opens its keys to three calls of the SDK, and nothing else to any call or protocol. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, connect, encodeWord } from '../../../../client/index.ts'
import { RawClient } from '../../../../client/raw/index.ts'
import { queryTable } from '../../../../node/gateway/queries/table/table.ts'
import { userQueries } from '../../../../node/gateway/queries/table/users.ts'
import { IdentityProvider } from '../../../support/identity-provider.ts'
import { fc, runs } from '../../../support/property.ts'
import { namesOf, startScene, stateOf, WITHOUT_TEXT } from './scene.ts'
import { protocols, rows } from './table.ts'

const REFUSAL = new RegExp(`lacks the (right|permission)|${WITHOUT_TEXT}`)
const SUBJECTS = ['ann', 'anna', 'ann.chat', '*', '#', 'ann/bob']
const KEYS = [...SUBJECTS, 'ann~2Echat', '~2A', '~23', 'ann.#', 'ann.*', 'ann.', '.ann', 'bob.ann', 'news', 'news-1']
const [STREAMS, STORES] = [
  ['notices', 'notices.ann', 'notices~2Eann', 'notices/ann'],
  ['carts', 'carts.ann'],
]
const NAMES = [...STREAMS, ...STORES]
const KEY_PATTERNS = ['{{sub}}', '{{sub}}.#', '{{sub}}.*', '*.{{sub}}', 'news', 'news*', 'ann/bob', '*']

let provider: IdentityProvider
let scene: Awaited<ReturnType<typeof startScene>>
const identities = new Map<string, string>()

const secretOf = (name: string, key: string) => `<secret ${name} ${key}>`

beforeAll(async () => {
  provider = await IdentityProvider.listen()
  scene = await startScene({ issuers: provider.issuers })
  const { sdk, raw } = scene.root
  for (const name of STREAMS) {
    await sdk.stream(name).declare({ retention: 'forever', keys: true })
    // Neighbours in one batch, and a message without a key.
    const append = (key?: string) => sdk.stream(name).append('notice', secretOf(name, key ?? ''), { key })
    await Promise.all([...KEYS, undefined, ...KEYS.toReversed()].map(append))
  }
  for (const name of STORES) {
    await sdk.store(name).declare()
    await Promise.all(KEYS.map((key) => sdk.store(name).set(key, secretOf(name, key))))
  }
  for (const name of NAMES) identities.set(name, (await raw.query('stream', { name })).identity)
})
afterAll(() => Promise.all([scene.close(), provider.close()]))

type Pattern = readonly [stream: string, keys: string]

function isMatch([stream, keys]: Pattern, sub: string, name: string, key: string): boolean {
  const source = keys
    .replace('.#', '(,[^]*)?')
    .replace(/(?<=^|\.)\*/, '[^,]*')
    .replace(/(?<=news)\*/, '[^]*')
    .replaceAll('.', ',')
    .replace('{{sub}}', encodeWord(sub))
  return stream === name && new RegExp(`^${source}$`).test(key.replaceAll('.', ','))
}

/** All text in an answer, also that in bytes. */
function textOf(value: unknown): string {
  if (value instanceof Uint8Array) return Buffer.from(value).toString()
  return typeof value === 'object' && value !== null ? Object.values(value).map(textOf).join(' ') : String(value)
}

const codeOf = (error: { code: string }) => error.code

async function bodiesOf(client: Client, name: string, key: string): Promise<unknown[]> {
  if (STREAMS.includes(name))
    return (await Array.fromAsync(client.stream(name).read({ key, follow: false }))).map(({ body }) => body)
  for await (const { value } of client.store(name).watch(key))
    return [value, (await client.store(name).get(key))?.value]
  return []
}

const pattern = fc.tuple(
  fc.constantFrom(...NAMES.filter((name) => !name.includes('/'))),
  fc.constantFrom(...KEY_PATTERNS),
)
const offset = fc.integer({ min: 0, max: 2 * KEYS.length })
const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined, freq: 2 })
const fields = fc.record({
  key: optional(fc.constantFrom(...KEYS, '')),
  prefix: optional(fc.constantFrom('', 'ann')),
  offsets: fc.tuple(offset),
  keyEnd: optional(offset),
  ends: optional(fc.tuple(offset)),
  snapshotAt: optional(fc.tuple(offset)),
  keepsTombstones: fc.boolean(),
})

it('gives a customer exactly the keys that its patterns match', async () => {
  const drawn = fc.record({
    sub: fc.constantFrom(...SUBJECTS),
    granted: fc.array(pattern, { minLength: 1, maxLength: 6, size: 'max' }),
    denied: fc.array(pattern, { maxLength: 2 }),
    // With a denied key, even the permission for the whole stream must not reach that key.
    hasDeniedStreams: fc.boolean(),
    closed: optional(fc.constantFrom(...NAMES)),
    cursors: fc.array(fields, { minLength: 8, maxLength: 8 }),
  })
  let reached = 0
  await fc.assert(
    fc.asyncProperty(drawn, async ({ sub, granted, denied, hasDeniedStreams, closed, cursors }) => {
      const text = ([stream, keys]: Pattern) => `#key:${stream}/${keys}`
      const whole = hasDeniedStreams ? denied.map(([stream]) => stream) : []
      await scene.root.sdk.admin.setUser('customer', {
        trust: { 'corp:aud=meshmq': true },
        // Plain patterns match no keys, so the last one opens only the stream or store of that name.
        rights: { read: [...granted.map(text), ...whole, 'own.{{sub}}', 'notices.news', 'carts.news'] },
        denied: { read: [...denied.map(text), ...(closed ? [`#stream:${closed}`] : [])] },
      })
      const isOpen = (name: string, key: string) =>
        key !== '' &&
        name !== closed &&
        (whole.includes(name) || granted.some((each) => isMatch(each, sub, name, key))) &&
        !denied.some((each) => isMatch(each, sub, name, key))
      await using client = await connect(scene.mesh.urls, { token: provider.token({ sub }), logger: false })
      const pairs = NAMES.flatMap((name) => KEYS.map((key) => [name, key] as const))
      const found = await Promise.all(pairs.map(([name, key]) => bodiesOf(client, name, key).catch(codeOf)))
      const both = (name: string, key: string) => [secretOf(name, key), secretOf(name, key)]
      expect(found).toEqual(pairs.map(([name, key]) => (isOpen(name, key) ? both(name, key) : 'Forbidden')))

      // A client need not use the SDK, so send each kind of query, with an open key and with any other fields.
      const raw = RawClient.of(client)
      const kinds = Object.keys(queryTable).filter((what) => !Object.hasOwn(userQueries, what))
      for (const name of NAMES) {
        const own = KEYS.find((key) => isOpen(name, key))
        const ask = (what: string, each: (typeof cursors)[number], key = own) => {
          const cursor = { ...each, identity: identities.get(name), waitMs: 0 }
          const other = { name, id: 1 }
          return raw
            .query(what as never, { name, key, search: '', cursor, other, task: { kind: 'check' } } as never)
            .catch(codeOf)
        }
        const answers = await Promise.all([
          ...kinds.map((what) => ask(what, { ...cursors[0]!, key: own })),
          ...cursors.flatMap((each) => [
            ask('readStream', each),
            ask('readStream', { ...each, key: own }, each.key),
            ask('storeValue', { ...each, key: own }, each.key),
          ]),
        ])
        expect(answers).not.toContain('Timeout')
        for (const [, stream, key] of textOf(answers).matchAll(/<secret (\S+) (\S*)>/g)) {
          expect(isOpen(stream!, key!), `${stream} ${key}`).toBe(true)
          reached++
        }
        expect(textOf(answers), 'the name of a key').not.toMatch(isOpen(name, 'bob.ann') ? /^$/ : 'bob.ann')
      }
    }),
    { numRuns: runs(200) },
  )
  expect(reached).toBeGreaterThan(0)
})

let calls = 0

it.each(rows.filter(({ requirements }) => requirements.length > 0))(
  'refuses $protocol: $call to a user who may read every key',
  async ({ protocol, call }) => {
    const [setups, run] = protocols[protocol]![call]!
    const { root, user } = scene
    const names = namesOf(`k${++calls}x`)
    const none = { write: [], configure: [], publish: [], subscribe: [], respond: [], admin: false }
    const errorWith = async (read: string[]) => {
      await root.sdk.admin.setUser('ann', { rights: { ...none, read } })
      return await run(user, names, root).then(
        () => 'allowed',
        (error: Error) => error.message,
      )
    }
    for (const setup of setups) await setup(root, names)
    const before = await stateOf(root, names)
    const error = await errorWith(Object.values(names).map((name) => `#key:${name}/#`))
    expect(error).toMatch(call === 'store.get' ? 'allowed' : REFUSAL)
    expect(await stateOf(root, names)).toBe(before)
  },
)

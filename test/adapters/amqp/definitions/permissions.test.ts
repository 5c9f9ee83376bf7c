// @needs nothing
/** The import of RabbitMQ's permissions by operation. */
import { expect, it } from 'vitest'
import type { Definitions } from '../../../../client/index.ts'
import { readRabbitFile, translate } from '../../../../node/adapters/amqp/definitions/translate.ts'
import { isAllowed } from '../../../../wire/model/permissions/decisions.ts'

const HOSTS = ['/', 'shop']
const inBoth = (...names: string[]) => HOSTS.flatMap((vhost) => names.map((name) => ({ name, vhost })))
const broker = {
  vhosts: HOSTS.map((name) => ({ name })),
  users: [{ name: 'ann' }],
  queues: inBoth('app-1', 'b'),
  exchanges: inBoth('x'),
}
const NAMES = ['app-1', 'app-later', 'b', 'x', 'shop.app-1', 'shop.b', 'shop.x', 'meshmq.dead-letters']

const permit = (vhost: string, configure: string, write: string, read: string) => ({
  user: 'ann',
  vhost,
  configure,
  write,
  read,
})

async function imported(permissions: object[], current: Definitions = {}) {
  const { definitions, omissions } = await translate(
    readRabbitFile({ ...broker, permissions }, undefined),
    current,
    false,
  )
  const { rights = {}, denied = {} } = definitions.users[0]!
  const needs = ['delete', 'write', 'read'] as const
  return {
    allowed: needs.map((need) => NAMES.filter((name) => isAllowed({ rights, denied }, need, name)).join(' ')),
    reported: omissions.map(({ reason }) => reason).join('\n'),
    rights,
  }
}

it.each([
  ['a consumer', [permit('/', '', '', '.*')], ['', '', 'app-1 app-later b x']],
  ['a publisher to one exchange', [permit('shop', '', '^x$', '')], ['', 'shop.x', '']],
  ['a sender through the default exchange', [permit('/', '', '^amq\\.default$', '')], ['', 'app-1 b', '']],
  ['the owner of a prefix', [permit('/', '^app-', '^app-', '^app-.*')], Array(3).fill('app-1 app-later')],
  ['a prefix that another virtual host has too', [permit('/', '^sh', '^sh', '^sh')], ['', '', '']],
  [
    'an owner who reads another virtual host',
    [permit('/', '.*', '.*', '.*'), permit('shop', '', '', '.*')],
    ['app-1 app-later b x', 'app-1 app-later b x', 'app-1 app-later b x shop.app-1 shop.b shop.x'],
  ],
])('%s may delete, write and read what RabbitMQ allowed', async (_, permissions, expected) => {
  expect((await imported(permissions)).allowed).toEqual(expected)
})

it.each([
  [permit('/', '', '', '^b$'), "it cannot purge 'b'"],
  [permit('/', '', '^b$', ''), "it cannot bind 'b'"],
  [permit('/', '^b$', '^b$', ''), "'configure' also allows purging 'b'"],
  [permit('/', '^b$', '', '^b$'), "'configure' also allows unbinding 'b'"],
  [permit('/', '^b$', '^b$', '^b$'), "'write' also allows sending to 'b' through the default exchange"],
])('the difference for %j is reported', async (permission, reason) => {
  expect((await imported([permission])).reported).toContain(reason)
})

it('an expression for prefixes loses nothing', async () => {
  const { rights, reported } = await imported([permit('shop', '^(app|tmp)-.*', '^(app|tmp)-', '^(app|tmp)-')])
  expect(rights.configure).toEqual(['shop.app-*', 'shop.tmp-*'])
  expect(reported).not.toContain('beyond the names in the file')
})

it('a user of an earlier import gets only what the file grants in a new virtual host', async () => {
  const password = `$scrypt-sha256$ln=14,r=8,p=5$${'s'.repeat(22)}$${'h'.repeat(43)}`
  const current = { users: [{ user: 'ann', password, rights: { queues: ['#'] } }] }
  const [, write, read] = (await imported([permit('shop', '', '', '.*')], current)).allowed
  expect([write, read]).toEqual(['app-1 app-later b x', NAMES.join(' ')])
})

it("fills in {username} and {vhost} of a topic permission, and keeps a name's braces literal", async () => {
  const own = '^{username}\\.{vhost}\\..*'
  const file = readRabbitFile(
    {
      users: [{ name: 'a.b' }],
      permissions: [{ ...permit('/', '.*', '.*', '.*'), user: 'a.b' }],
      topic_permissions: [
        { user: 'a.b', vhost: '/', exchange: 'amq.topic', write: own, read: '^x\\.\\{\\{sub\\}\\}$' },
      ],
    },
    undefined,
  )
  const { rights = {} } = (await translate(file, {}, false)).definitions.users![0]!
  const topics = ['a.b./.heat', 'axb./.heat', '{username}.{vhost}.heat']
  expect(topics.map((topic) => isAllowed({ rights }, 'publish', topic))).toEqual([true, false, false])
  expect(rights.subscribe).toEqual(['x.{{{{sub}}'])
})

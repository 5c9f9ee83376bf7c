import { expect, it } from 'vitest'
import { parseNodeOptions } from '../../node/config/config.ts'
import { logStart, unmountedVolume } from '../../node/config/startup-warnings.ts'
import type { LogFields, Logger } from '../../node/logging/logger.ts'

const table = [
  '# /dev/sdz /srv/old ext4',
  'UUID=1 / ext4 defaults 0 1',
  '/dev/sdb /var/lib/my\\040data/ xfs noatime',
  'tmpfs none swap',
]

it.each([
  ['/var/lib/my data/n1', '/var/lib/my data'],
  ['/var/lib/my data', '/var/lib/my data'],
  ['/var/lib/my data2/n1', undefined],
  ['/srv/old/n1', undefined],
])('the volume of %s that is configured and not mounted is %s', (directory, volume) => {
  expect(unmountedVolume(directory, table, ['/dev/sda / ext4'])).toBe(volume)
  expect(unmountedVolume(directory, table, ['/dev/sda / ext4', '/dev/sdb /var/lib/my\\040data xfs'])).toBeUndefined()
})

function linesOf(
  listen: string,
  cluster: Record<string, string>,
  address: string,
  secret = ['the-secret-of-the-members'],
): string[] {
  const lines: string[] = []
  const keep = (message: string, fields: LogFields = {}) =>
    void lines.push([message, ...Object.values(fields)].join(' '))
  const logger: Logger = { debug: keep, info: keep, warn: keep, error: keep }
  const options = { id: 'n1', listen, dataDir: '/nowhere', cluster, logger, secret, tokens: ['the-token-of-the-node'] }
  logStart(options, parseNodeOptions(options), { address, port: 7101, family: 'IPv4' }, { founded: true })
  return lines
}

it('logs the listening address', () => {
  expect(linesOf('127.0.0.1:7101', { n1: 'ws://127.0.0.1:7101' }, '127.0.0.1')).toEqual([
    'the node listens 127.0.0.1:7101 ws://127.0.0.1:7101 /nowhere',
  ])
})

it('warns of a short secret that a rotation has left', () => {
  const lines = linesOf('0.0.0.0:7101', { n1: 'ws://a:1' }, '0.0.0.0', ['the-secret-of-the-members', 'old'])
  expect(lines.slice(1)).toEqual([expect.stringContaining('still accepts a short secret')])
})

it('warns of a host name that resolves to loopback', () => {
  const lines = linesOf('n1.example:7101', { n1: 'ws://n1.example:7101' }, '127.0.1.1')
  expect(lines[1]).toMatch(/^no other machine can reach this node.* n1\.example 127\.0\.1\.1$/)
})

it('warns of a ws URL without a port, and not of a wss URL behind a proxy', () => {
  const cluster = { n1: 'ws://a:80', n2: 'ws://b', n3: 'wss://c', n4: 'ws://[::1]/', n5: 'ws://[::1]:7101' }
  expect(linesOf('0.0.0.0:7101', cluster, '0.0.0.0').slice(1)).toEqual([
    'the URL of a member has no port, so port 80 is dialed n2 ws://b',
    'the URL of a member has no port, so port 80 is dialed n4 ws://[::1]/',
  ])
})

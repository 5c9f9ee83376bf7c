import { expect, it } from 'vitest'
import { queueNameProblem } from '../../wire/model/names.ts'
import { Namespace, prefixOf, ROOT_HOST } from '../../wire/model/virtual-host.ts'
import { fc } from '../support/property.ts'

const hosts = ['a', 'a.a', 'a%2Ea', 'a%2ea', '/a', 'a a', '.']
const prefixes = new Set(hosts.map(prefixOf))
const part = fc.constantFrom('a', 'a', '.', '.', '%2E', '%2e', '/', ' ', '#', 'a.'.repeat(31))
const name = fc.array(part, { minLength: 1, maxLength: 4 }).map((parts) => parts.join(''))

it('a full name is valid, and gives back its virtual host and its local name', async () => {
  await fc.assert(
    fc.property(fc.constantFrom(ROOT_HOST, ...hosts), name, (host, local) => {
      const full = new Namespace(host, prefixes).fullName(local)
      fc.pre(full.length <= 255)
      const found = Namespace.of(full, prefixes)
      expect([queueNameProblem(full), found.name, found.localName(full)]).toEqual([undefined, host, local])
    }),
    { numRuns: 1000 },
  )
})

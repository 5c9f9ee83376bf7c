import { expect, it } from 'vitest'
import { readToken, writeToken } from '../../node/requests/request-token.ts'

it('reads each token that a node writes', () => {
  for (const number of [0, 7, 2 ** 31, Number.MAX_SAFE_INTEGER]) {
    const address = { node: 'n-1.example', requester: number, request: number, nonce: number }
    expect(readToken(writeToken(address))).toEqual(address)
  }
})

it.each([
  ['', 'nothing'],
  ['1:2:3', 'no node'],
  ['1:2:3:', 'an empty node'],
  ['1:2:3:n1:n2', 'two nodes'],
  ['1::3:n1', 'an empty number'],
  ['1:-2:3:n1', 'a number below 0'],
  ['1:2.5:3:n1', 'half a number'],
  ['1:2:9007199254740992:n1', 'a number above the safe integers'],
  ['1:00000000000000002:3:n1', 'a number of 17 digits'],
])('refuses %j, which has %s', (token) => {
  expect(readToken(token)).toBeUndefined()
})

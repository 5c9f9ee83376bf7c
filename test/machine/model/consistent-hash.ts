/** Weighted rendezvous hashing in the reference model, with exact integers and the library's logarithm. */
import type { ModelBinding } from './state.ts'

export function isWeight(key: string): boolean {
  return key !== '' && [...key].every((each) => '0123456789'.includes(each)) && Number(key) > 0
}

export function hashedBinding(bindings: readonly ModelBinding[], value: string): ModelBinding[] {
  const score = ({ to, key }: ModelBinding) => {
    return Number(key) / -Math.log(Number(mixed(hashOf(value) ^ hashOf(to.slice(1)))) / 2 ** 32)
  }
  return bindings.toSorted((a, b) => score(b) - score(a)).slice(0, 1)
}

function hashOf(text: string): bigint {
  let hash = 2166136261n
  for (const char of text) hash = BigInt.asUintN(32, (hash ^ BigInt(char.charCodeAt(0))) * 16777619n)
  return mixed(hash)
}

function mixed(hash: bigint): bigint {
  const first = BigInt.asUintN(32, (hash ^ (hash >> 16n)) * 0x85ebca6bn)
  const second = BigInt.asUintN(32, (first ^ (first >> 13n)) * 0xc2b2ae35n)
  return second ^ (second >> 16n)
}

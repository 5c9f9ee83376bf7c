/**
 * Partitions: some nodes cannot reach others, because bytes are lost, connections are reset, or connections are
 * refused. Sometimes clients are cut off too. Besides clean cuts there are partitions in which the nodes disagree on
 * who is reachable (traps 7 and 8): a bridge, a ring of majorities, and cuts in one direction.
 */
import type { Fault, FaultTarget, Nemesis } from '../../nemesis.ts'
import type { Random } from '../../random.ts'
import { theLeader } from '../victims.ts'
import { between, type LinkDirection, linkFault, towards, without } from './link-fault.ts'

const HOLD_MS_MIN = 1_000
const HOLD_MS_MAX = 10_000

/** The probability that a partition also cuts clients off from some nodes. */
const CLIENTS_CHANCE = 0.3

type Shape = 'halves' | 'one' | 'leader' | 'majorities ring' | 'bridge' | 'deaf' | 'mute'

/** The link directions that are cut, for nodes in a random order. */
interface Cut {
  readonly what: string
  readonly directions: readonly LinkDirection[]
  /** The nodes that clients cannot reach, if clients are cut off too. */
  readonly fromClients: readonly string[]
}

export const partition: Nemesis = {
  name: 'partition',
  about:
    'cut nodes off: halves, one, the leader, majorities ring, bridge, one-way; blackhole, reset or refusal; sometimes from clients too',
  impairments: ['blackhole', 'reset', 'refuse'],
  draw,
  checkEffect: ({ bytesDropped = 0, socketsReset = 0 }) =>
    bytesDropped + socketsReset > 0 ? undefined : 'no byte was dropped and no socket reset',
}

function draw(random: Random, nodes: readonly string[]): Fault {
  const order = random.shuffle(nodes)
  const shape = random.pick(shapesFor(nodes.length))
  const isLeaderHit = random.chance(0.5)
  const areClientsCut = nodes.length === 1 || random.chance(CLIENTS_CHANCE)
  // A reset reaches both ends, so it cannot affect only one direction.
  const isOneWay = shape === 'deaf' || shape === 'mute' || (shape === 'majorities ring' && isRingOneWay(nodes))
  const type = isOneWay ? 'blackhole' : random.pick(['blackhole', 'blackhole', 'blackhole', 'reset', 'refuse'] as const)
  const find = async (target: FaultTarget) => {
    const [leader] = await theLeader(order).find(target)
    const aim = shape === 'leader' || (isLeaderHit && (shape === 'deaf' || shape === 'mute')) ? leader : undefined
    const nodesInOrder = aim === undefined ? order : [aim, ...without(order, aim)]
    const { what, directions, fromClients } = cutOf(shape, nodesInOrder)
    if (!areClientsCut) return { what, directions }
    const { clients } = target.links
    const withClients = [...directions, ...clientDirections(shape, fromClients, clients)]
    return { what: `${what}; clients cut off from ${fromClients.join(',')}`, directions: withClients }
  }
  const name = `partition ${shape} (${type}${areClientsCut ? ', clients too' : ''})`
  return linkFault({ name, holdMs: random.between(HOLD_MS_MIN, HOLD_MS_MAX), impairment: { type }, find })
}

/** The shapes that cut something in a cluster of this size. */
function shapesFor(nodes: number): readonly Shape[] {
  const ofTwo = ['one', 'leader', 'deaf', 'mute'] as const
  return nodes < 3 ? ofTwo : [...ofTwo, 'halves', 'halves', 'majorities ring', 'bridge']
}

export function cutOf(shape: Shape, order: readonly string[]): Cut {
  const [first, ...others] = order as [string, ...string[]]
  const half = Math.floor(order.length / 2)
  const [left, right] = [order.slice(0, half), order.slice(half)]
  switch (shape) {
    case 'one':
    case 'leader':
      return { what: `${first} | ${others}`, directions: between([first], others), fromClients: [first] }
    case 'halves':
      // Clients are cut off from the larger half, so they only reach the minority.
      return { what: `${left} | ${right}`, directions: between(left, right), fromClients: right }
    case 'bridge': {
      const [bridge, ...rest] = right as [string, ...string[]]
      return { what: `${left} | ${rest}, both see ${bridge}`, directions: between(left, rest), fromClients: [bridge] }
    }
    case 'majorities ring':
      return ringOf(order)
    case 'deaf':
      return {
        what: `${first} receives nothing from ${others}`,
        directions: towards(others, [first]),
        fromClients: [first],
      }
    case 'mute':
      return { what: `${first} cannot send to ${others}`, directions: towards([first], others), fromClients: [first] }
  }
}

/** A ring: each node sees its nearest neighbours, just enough for a majority, so that no two nodes see the same set. */
function ringOf(order: readonly string[]): Cut {
  const count = order.length
  const reach = Math.ceil(Math.floor(count / 2) / 2)
  const stepsBetween = (i: number, j: number) => (j - i + count) % count
  const isCut = (i: number, j: number) => {
    const steps = stepsBetween(i, j)
    // In a two-way ring of three nodes, every node would reach all others. So such a ring is one-way.
    return isRingOneWay(order) ? steps !== 1 : Math.min(steps, count - steps) > reach
  }
  const directions = order.flatMap((from, i) =>
    order.flatMap((to, j): LinkDirection[] => (i !== j && isCut(i, j) ? [[from, to]] : [])),
  )
  const what = isRingOneWay(order) ? 'each receives only from its predecessor' : 'each sees its neighbours'
  return { what: `ring ${order}: ${what}`, directions, fromClients: order.slice(0, 1) }
}

function isRingOneWay(nodes: readonly string[]): boolean {
  return nodes.length < 4
}

function clientDirections(shape: Shape, nodes: readonly string[], clients: string): LinkDirection[] {
  if (shape === 'deaf') return towards([clients], nodes)
  if (shape === 'mute') return towards(nodes, [clients])
  return between(nodes, [clients])
}

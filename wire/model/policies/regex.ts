/**
 * Matches names against the regular expression of a policy, in linear time and with the same result and cost on every
 * node. JavaScript's engine would backtrack, and linear-time libraries lack lookahead, which policies commonly use, as
 * in `^(?!amq\.)`.
 *
 * An expression is compiled to a nondeterministic automaton, of which all paths are followed at once (Thompson's
 * construction). A lookaround is an automaton of its own: one pass over the name finds all positions at which it holds.
 * So a match visits each state at most once for each position in the name.
 */
import { limits } from '../../limits.ts'
import { type Anchor, type ByteSet, parseRegex, RegexError, type RegexNode, WORD_BYTES } from './regex-syntax.ts'

type RegexState =
  | { readonly type: 'accept' }
  | { readonly type: 'bytes'; readonly bytes: ByteSet; readonly next: number }
  | { readonly type: 'split'; readonly targets: number[] }
  | { readonly type: 'anchor'; readonly anchor: Anchor; readonly next: number }
  | { readonly type: 'lookaround'; readonly automaton: number; readonly isNegated: boolean; readonly next: number }

/**
 * The automaton for a whole expression or for one lookaround. A lookahead's automaton reads the name backward, so one
 * pass finds all positions at which a match begins.
 */
interface Automaton {
  readonly start: number
  readonly isBackward: boolean
}

/** Counts the automaton states that matching has visited, as a measure of its work. */
export interface StepCounter {
  steps: number
}

const NEWLINE = 10
const ACCEPT = 0
const BITS = Array.from({ length: 256 }, (_, byte) => 1n << BigInt(byte))

export class Regex {
  /** The number of elements after expanding repetitions such as `a{3}`. The cost of a match grows with it. */
  size = 0
  readonly #states: RegexState[] = [{ type: 'accept' }]
  /**
   * One automaton for each lookaround, and a last automaton for the whole expression. An automaton depends only on
   * earlier automata in this list.
   */
  readonly #automata: Automaton[] = []
  /**
   * For an expression that starts with `^`: the allowed values of each leading byte of a name. Checking these bytes
   * first rejects most names cheaply.
   */
  readonly #head: ByteSet[] = []
  #sizeMax = 0

  /**
   * Compiles the expression. Returns why it is invalid, unsupported or too large, if it is. `sizeMax` limits both its
   * characters and its parts.
   */
  static compile(source: string, sizeMax: number = limits.policyPatternSizeMax): Regex | string {
    if (source.length > sizeMax) return `it has more than ${sizeMax} characters`
    try {
      const regex = new Regex()
      regex.#sizeMax = sizeMax
      regex.#addAutomaton(parseRegex(source), false)
      regex.#findHead()
      return regex
    } catch (error) {
      if (error instanceof RegexError) return error.message
      throw error
    }
  }

  /** Whether any part of the name, which is given in UTF-8, matches the expression. */
  matches(name: Uint8Array, counter: StepCounter = { steps: 0 }): boolean {
    for (let i = 0; i < this.#head.length; i++, counter.steps++) if (!has(this.#head[i]!, name[i])) return false
    const accepted: boolean[][] = []
    const visitedIn = new Array<number>(this.#states.length).fill(-1)
    counter.steps += this.#states.length >> 4
    let round = 0
    for (const { start, isBackward } of this.#automata) {
      const positions = new Array<boolean>(name.length + 1).fill(false)
      let active: number[] = []
      for (let i = 0; i <= name.length; i++, round++) {
        const at = isBackward ? name.length - i : i
        const byte = name[isBackward ? at - 1 : at]
        const following: number[] = []
        // Enter the start state again at every position, since a match may begin anywhere in the name.
        for (let index: number | undefined = start; index !== undefined; index = active.pop()) {
          counter.steps++
          if (visitedIn[index] === round) continue
          visitedIn[index] = round
          const state: RegexState = this.#states[index]!
          if (state.type === 'accept') positions[at] = true
          else if (state.type === 'split') active.push(...state.targets)
          else if (state.type === 'bytes') {
            if (has(state.bytes, byte)) following.push(state.next)
          } else if (state.type === 'anchor') {
            if (holds(state.anchor, name, at)) active.push(state.next)
          } else if (accepted[state.automaton]![at] !== state.isNegated) active.push(state.next)
        }
        active = following
      }
      accepted.push(positions)
    }
    return accepted.at(-1)!.includes(true)
  }

  #findHead(): void {
    const first = this.#states[this.#automata.at(-1)!.start]!
    if (first.type !== 'anchor' || first.anchor !== 'start') return
    for (let state = this.#states[first.next]!; state.type === 'bytes'; state = this.#states[state.next]!) {
      this.#head.push(state.bytes)
    }
  }

  #addAutomaton(node: RegexNode, isBackward: boolean): number {
    const start = this.#compile(node, ACCEPT, isBackward)
    return this.#automata.push({ start, isBackward }) - 1
  }

  /** Adds the states that match `node` and then continue at the state `next`. Returns the first of them. */
  #compile(node: RegexNode, next: number, isBackward: boolean): number {
    if (++this.size > this.#sizeMax) {
      throw new RegexError(`it has more than ${this.#sizeMax} parts, with its repetitions written out`)
    }
    const before = (after: number, item: RegexNode) => this.#compile(item, after, isBackward)
    switch (node.type) {
      case 'bytes':
      case 'anchor':
        return this.#add({ ...node, next })
      case 'sequence':
        return isBackward ? node.items.reduce(before, next) : node.items.reduceRight(before, next)
      case 'choice':
        return this.#add({ type: 'split', targets: node.items.map((item) => before(next, item)) })
      case 'lookaround': {
        const automaton = this.#addAutomaton(node.item, node.isAhead)
        return this.#add({ type: 'lookaround', automaton, isNegated: node.isNegated, next })
      }
      case 'repeat': {
        let first = next
        if (node.max === Number.POSITIVE_INFINITY) {
          const targets = [next]
          first = this.#add({ type: 'split', targets })
          targets.push(before(first, node.item))
        } else {
          for (let i = 0; i < node.max - node.min; i++) {
            first = this.#add({ type: 'split', targets: [next, before(first, node.item)] })
          }
        }
        for (let i = 0; i < node.min; i++) first = before(first, node.item)
        return first
      }
    }
  }

  #add(state: RegexState): number {
    return this.#states.push(state) - 1
  }
}

function has(bytes: ByteSet, byte: number | undefined): boolean {
  return byte !== undefined && (bytes & BITS[byte]!) !== 0n
}

function holds(anchor: Anchor, name: Uint8Array, at: number): boolean {
  switch (anchor) {
    case 'start':
      return at === 0
    case 'end':
      return at === name.length
    case 'lineEnd':
      return at === name.length || (at === name.length - 1 && name[at] === NEWLINE)
    case 'boundary':
    case 'noBoundary':
      return (has(WORD_BYTES, name[at - 1]) !== has(WORD_BYTES, name[at])) === (anchor === 'boundary')
  }
}

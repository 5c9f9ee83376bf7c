/**
 * Matches topics with patterns. The patterns are a trie of words. A topic is matched word by word, with the set of trie
 * nodes that are reachable so far. Each node is in the set at most once per word. So the work depends only on the
 * patterns that share a prefix with the topic, and a pattern full of `#` cannot make it explode.
 *
 * wire/model/names.ts checks which names are allowed.
 */
interface TrieNode<T> {
  readonly parent: TrieNode<T> | undefined
  /** The pattern word that this trie node stands for. The word `#` matches any number of topic words. */
  readonly word: string
  readonly children: Map<string, TrieNode<T>>
  readonly values: Set<T>
  /** The last matching step (`#step`) that reached this node, so that no step visits the node twice. */
  reachedIn: number
}

/** Splits a topic or pattern at its dots. The empty string, which only exchanges allow, has no words. */
function wordsOf(name: string): readonly string[] {
  return name === '' ? [] : name.split('.')
}

function trieNode<T>(parent: TrieNode<T> | undefined, word: string): TrieNode<T> {
  return { parent, word, children: new Map(), values: new Set(), reachedIn: 0 }
}

export class TopicTrie<T> {
  readonly #root = trieNode<T>(undefined, '')
  /**
   * A counter that is incremented for each topic word of each match. Visited trie nodes are marked with its value, so
   * that no node is visited twice for one word.
   */
  #step = 0
  #visits = 0
  #size = 0

  /** Number of pairs of a pattern and a value. */
  get size(): number {
    return this.#size
  }

  /** Callers take the increase of this running count as the routing cost of a match. */
  get visits(): number {
    return this.#visits
  }

  add(pattern: string, value: T): void {
    let node = this.#root
    for (const word of wordsOf(pattern)) {
      node = node.children.getOrInsertComputed(word, () => trieNode(node, word))
    }
    if (node.values.has(value)) return
    node.values.add(value)
    this.#size++
  }

  remove(pattern: string, value: T): void {
    let node: TrieNode<T> | undefined = this.#root
    for (const word of wordsOf(pattern)) {
      node = node.children.get(word)
      if (node === undefined) return
    }
    if (!node.values.delete(value)) return
    this.#size--
    while (node.parent !== undefined && node.values.size === 0 && node.children.size === 0) {
      node.parent.children.delete(node.word)
      node = node.parent
    }
  }

  /** Returns the values whose patterns match the topic, each once, in no particular order. */
  match(topic: string): Set<T> {
    const values = new Set<T>()
    for (const node of this.#reachedBy(topic)) for (const value of node.values) values.add(value)
    return values
  }

  /** Like `match`, but maps each value to those of its patterns that match the topic. */
  matchPatterns(topic: string): Map<T, string[]> {
    const patterns = new Map<T, string[]>()
    for (const node of this.#reachedBy(topic)) {
      if (node.values.size === 0) continue
      const pattern = patternOf(node)
      for (const value of node.values) {
        const known = patterns.get(value)
        if (known === undefined) patterns.set(value, [pattern])
        else known.push(pattern)
      }
    }
    return patterns
  }

  /** Returns the trie nodes at which a pattern that matches the topic may end. */
  #reachedBy(topic: string): readonly TrieNode<T>[] {
    let reached: TrieNode<T>[] = []
    this.#step++
    this.#reach(this.#root, reached)
    for (const word of wordsOf(topic)) {
      const next: TrieNode<T>[] = []
      this.#step++
      for (const node of reached) {
        if (node.word === '#') this.#reach(node, next)
        this.#reach(node.children.get(word), next)
        this.#reach(node.children.get('*'), next)
      }
      reached = next
    }
    return reached
  }

  /** Adds a trie node to `reached`, and also its chain of `#` children, since `#` can match zero words. */
  #reach(from: TrieNode<T> | undefined, reached: TrieNode<T>[]): void {
    for (let node = from; node !== undefined && node.reachedIn !== this.#step; node = node.children.get('#')) {
      node.reachedIn = this.#step
      this.#visits++
      reached.push(node)
    }
  }
}

function patternOf<T>(last: TrieNode<T>): string {
  const words: string[] = []
  for (let node = last; node.parent !== undefined; node = node.parent) words.unshift(node.word)
  return words.join('.')
}

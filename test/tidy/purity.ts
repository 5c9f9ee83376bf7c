/**
 * Checks that pure files use no clock, random numbers, sockets, disk, process or promises. So the same state and the
 * same input give the same output, on every replica and in every replay (trap 31). The check reads the syntax tree, so
 * comments may mention what the code must not do.
 */
import ts from 'typescript'
import { isIn, type Source, type Sources, where } from './sources.ts'

const pureFolders = ['raft', 'wire', 'node/redis-keyspace', 'node/machine']
/** The only asynchronous file of raft/. It awaits only its ports. */
const impure = ['raft/driver.ts']
/** Port interfaces may have `Promise` in their types. Their callers are not pure. */
const promisesInTypes = ['raft/base/ports.ts']

const forbidden = new Set([
  ...['Date', 'performance', 'process', 'Promise', 'fetch', 'crypto', 'console', 'Buffer', 'require', 'globalThis'],
  ...['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask', 'structuredClone', 'AbortSignal', 'WebSocket'],
  // These depend on the host's settings.
  ...['Intl', 'navigator'],
])
/** Members whose results depend on the host's locale. */
const forbiddenMembers = new Set(['localeCompare', 'toLocaleString', 'toLocaleLowerCase', 'toLocaleUpperCase'])

export function isPure(file: string): boolean {
  return pureFolders.some((folder) => isIn(file, folder)) && !impure.includes(file)
}

/** Returns one line for each violation. Imports are checked in arrows.ts. */
export function checkPurity(sources: Sources): string[] {
  return [...sources.values()].filter(({ path }) => isPure(path)).flatMap(impurities)
}

/** A node's own wall clock may be wrong, and an adapter that turned a time into a TTL by it would delete early. */
export function checkAdapterClocks(sources: Sources): string[] {
  const problems: string[] = []
  for (const source of sources.values()) {
    if (!isIn(source.path, 'node/adapters')) continue
    const visit = (node: ts.Node): void => {
      if (ts.isIdentifier(node) && readsWallClock(node))
        problems.push(`${where(source, node)} reads the node's wall clock: use host.cluster.now()`)
      ts.forEachChild(node, visit)
    }
    visit(source.tree)
  }
  return problems
}

function readsWallClock(node: ts.Identifier): boolean {
  const { parent, text } = node
  if (text === 'timeOrigin') return true
  const member = ts.isPropertyAccessExpression(parent) ? parent.name.text : undefined
  if (text === 'Temporal') return member === 'Now'
  return text === 'Date' && isFree(node) && !isDateWithoutClock(parent) && member !== 'parse' && member !== 'UTC'
}

function impurities(source: Source): string[] {
  const problems: string[] = []
  const add = (node: ts.Node, what: string) => problems.push(`${where(source, node)} must be pure but has ${what}`)
  const visit = (node: ts.Node): void => {
    if (ts.isAwaitExpression(node) || (ts.isForOfStatement(node) && node.awaitModifier !== undefined))
      add(node, 'await')
    if (node.kind === ts.SyntaxKind.AsyncKeyword) add(node, 'async')
    if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) add(node, 'import()')
    if (ts.isMetaProperty(node)) add(node, 'import.meta')
    if (ts.isPropertyAccessExpression(node) && forbiddenMembers.has(node.name.text)) add(node, node.name.text)
    if (ts.isIdentifier(node) && node.text === 'Math' && !isDeterministicMath(node.parent)) add(node, 'Math.random')
    if (ts.isIdentifier(node) && isFree(node) && forbidden.has(node.text) && !isAllowedType(source, node))
      add(node, node.text)
    ts.forEachChild(node, visit)
  }
  visit(source.tree)
  return problems
}

/** Whether the identifier stands for a variable or a type, not for a member (`message.process`, `{ process: 1 }`). */
function isFree(node: ts.Identifier): boolean {
  const parent = node.parent
  if (ts.isPropertyAccessExpression(parent)) return parent.name !== node
  if (ts.isQualifiedName(parent)) return parent.right !== node
  const named =
    ts.isPropertyAssignment(parent) ||
    ts.isPropertySignature(parent) ||
    ts.isPropertyDeclaration(parent) ||
    ts.isMethodSignature(parent) ||
    ts.isMethodDeclaration(parent) ||
    ts.isAccessor(parent)
  return !(named && parent.name === node)
}

/**
 * Whether this is `Math.floor` or the like. A variable named `random` is allowed, since pure code gets its random
 * numbers from a function.
 */
function isDeterministicMath(parent: ts.Node): boolean {
  return ts.isPropertyAccessExpression(parent) && parent.name.text !== 'random'
}

function isAllowedType(source: Source, node: ts.Identifier): boolean {
  // The keyspace runs only in Node, and needs Buffer for Latin-1.
  if (node.text === 'Buffer') return isIn(source.path, 'node/redis-keyspace')
  if (node.text === 'Date' && isDateWithoutClock(node.parent)) return true
  return node.text === 'Promise' && ts.isTypeReferenceNode(node.parent) && promisesInTypes.includes(source.path)
}

/**
 * Allows `new Date(ms)`, `instanceof Date`, `Date.prototype` and the type. A date is an ordinary value: only reading
 * the current time is forbidden.
 */
function isDateWithoutClock(parent: ts.Node): boolean {
  if (ts.isNewExpression(parent)) return parent.arguments !== undefined && parent.arguments.length > 0
  if (ts.isBinaryExpression(parent)) return parent.operatorToken.kind === ts.SyntaxKind.InstanceOfKeyword
  return ts.isTypeReferenceNode(parent) || (ts.isPropertyAccessExpression(parent) && parent.name.text === 'prototype')
}

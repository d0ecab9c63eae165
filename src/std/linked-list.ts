/** A value's position in a LinkedList. */
export interface ListNode<Value> {
  readonly value: Value
  previous: ListNode<Value> | undefined
  next: ListNode<Value> | undefined
}

/** A doubly linked list. Every operation takes constant time. */
export class LinkedList<Value> {
  size = 0
  first: ListNode<Value> | undefined
  last: ListNode<Value> | undefined

  push(value: Value): ListNode<Value> {
    return this.insert({ value, previous: this.last, next: undefined })
  }

  unshift(value: Value): ListNode<Value> {
    return this.insert({ value, previous: undefined, next: this.first })
  }

  moveToEnd(node: ListNode<Value>): void {
    this.remove(node)
    node.previous = this.last
    this.insert(node)
  }

  /** `node` must be from this list. Returns false if it was already removed. */
  remove(node: ListNode<Value>): boolean {
    if (node.previous === undefined && node !== this.first) return false
    this.link(node.previous, node.next)
    node.previous = node.next = undefined
    this.size -= 1
    return true
  }

  private insert(node: ListNode<Value>): ListNode<Value> {
    this.link(node.previous, node)
    this.link(node, node.next)
    this.size += 1
    return node
  }

  private link(previous: ListNode<Value> | undefined, next: ListNode<Value> | undefined): void {
    if (previous === undefined) this.first = next
    else previous.next = next
    if (next === undefined) this.last = previous
    else next.previous = previous
  }
}

// Written by clients/print from the output of `holdfast client`: do not edit it.

export const _filters = ["where", "prefix", "tag"] as const;
export type _Filters = { [name in (typeof _filters)[number]]?: string };

// Finds items that Consul stores, but that do not work as their author meant. Messages never quote a key's value.

import type { FileItem } from "../../consul/kinds/model";
import { findObjectDefect } from "./objects";
import { findMissingProfileAccess, findUnreadableProfile } from "./profiles";
import { findReferenceDefect } from "./references";
import { findSpringDefect } from "./spring";
import type { Defect, DefectContext } from "./types";

export function findDefects(item: FileItem, context: DefectContext): Defect[] {
  const own =
    item.kind === "keys"
      ? [
          findSpringDefect(item, context),
          findUnreadableProfile(item.name, context) ?? findMissingProfileAccess(item.name, context),
        ]
      : [findObjectDefect(item, context)];
  return [findReferenceDefect(item, context), ...own].filter((defect) => defect !== undefined);
}

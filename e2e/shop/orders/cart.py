"""The actor that holds the items of one customer."""

from dapr.actor import Actor, ActorInterface, actormethod


class CartInterface(ActorInterface):
    @actormethod(name="add")
    async def add(self, items: list) -> None: ...

    @actormethod(name="items")
    async def items(self) -> list: ...


class Cart(Actor, CartInterface):
    async def add(self, items: list) -> None:
        await self._state_manager.set_state("items", await self.items() + items)

    async def items(self) -> list:
        found, items = await self._state_manager.try_get_state("items")
        return items if found else []
